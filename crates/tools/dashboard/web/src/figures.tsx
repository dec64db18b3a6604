// The small parts that the overview and the service view share.

import type { Problem, Row, State } from "./api";
import { ago, capitalized, number, size, span } from "./format";

/** The colour of each state. */
export const TONES: Record<State, string> = {
  unknown: "warn",
  invalid: "bad",
  failing: "bad",
  trigger_failing: "bad",
  edit_failed: "warn",
  blocked: "warn",
  not_ready: "warn",
  degraded: "bad",
  waking: "busy",
  scaling_up: "busy",
  scaling_down: "busy",
  stopping: "busy",
  running: "good",
  dozing: "busy",
  asleep: "idle",
};

export function toneOf({ state }: Problem): string {
  return state === null ? "warn" : TONES[state];
}

export function Badge({ row: { state, label } }: { row: Row }) {
  return <span class={`badge ${TONES[state]}`}>{capitalized(label)}</span>;
}

export function Unavailable() {
  return (
    <abbr class="muted" title="No source supplies this figure">
      n/a
    </abbr>
  );
}

export function Figure({ value }: { value: number | null }) {
  if (value === null) return <Unavailable />;
  return <span class={value === 0 ? "muted" : undefined}>{number(value)}</span>;
}

export function InFlight({ row }: { row: Row }) {
  if (!row.in_flight_is_average || !row.in_flight) return <Figure value={row.in_flight} />;
  return <abbr title="The autoscaler's average over 3 s, held requests included">≈{number(row.in_flight)}</abbr>;
}

/** Ready pods, and the desired number if that differs. */
export function Pods({ ready, wanted }: { ready: number | null; wanted: number | null }) {
  if (ready === null || wanted === null || wanted === ready) return <Figure value={ready} />;
  return (
    <span title={`${ready} ready, ${wanted} desired`}>
      {number(ready)} <span class="muted">→ {number(wanted)}</span>
    </span>
  );
}

export function placeOf({ url, place, is_worker }: Row): string {
  return url?.replace(/^http:\/\//, "") ?? (is_worker && /:\d+$/.test(place) ? "worker" : place);
}

/** A link to the service itself, or else where it runs. */
export function Place({ row }: { row: Row }) {
  const { url } = row;
  const address = placeOf(row);
  if (url === null) return <>{address}</>;
  const dot = Math.max(0, address.indexOf("."));
  return (
    <a
      class="muted"
      aria-label={address}
      href={url}
      target="_blank"
      rel="noreferrer"
      title="Open the service, which wakes it"
    >
      {address.slice(0, dot)}
      <span class="host-end">{address.slice(dot)}</span>
    </a>
  );
}

export function PathName({ path }: { path: string | null }) {
  return path === null ? <Unavailable /> : <>{path === "direct" ? "Direct" : "Activator"}</>;
}

const KEPT = { "min-scale": "never", needs: "needed", trigger: "triggered" };

/** A dash where the figure does not apply, as the memory of a service that sleeps. */
function OrDash({ row, text }: { row: Row; text: string | null }) {
  if (text !== null) return <>{text}</>;
  return row.share_asleep === null ? <Unavailable /> : <span class="muted">–</span>;
}

export function LastUsed({ row }: { row: Row }) {
  const seconds = row.last_used_seconds;
  // Load is reported once a second.
  return <OrDash row={row} text={seconds === null ? null : ago(seconds < 2 ? 0 : seconds)} />;
}

export function SleepsIn({ row }: { row: Row }) {
  const { kept_by, sleeps_in_seconds: seconds } = row;
  if (kept_by !== null) return <>{KEPT[kept_by]}</>;
  return <OrDash row={row} text={seconds === null ? null : seconds < 1 ? "soon" : span(seconds)} />;
}

export function Memory({ row }: { row: Row }) {
  if (row.memory_bytes !== null) return <>{size(row.memory_bytes)}</>;
  return row.ready === 0 ? <OrDash row={row} text={null} /> : <Unavailable />;
}

export function ShareAsleep({ row: { share_asleep } }: { row: Row }) {
  return share_asleep === null ? <Unavailable /> : <>{Math.floor(share_asleep * 100)}%</>;
}
