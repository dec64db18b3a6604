// The small parts that the overview and the service view share.

import type { Row, State } from "./api";
import { ago, number, size, span } from "./format";

export type Group = "problem" | "awake" | "asleep";

export const STATES: Record<State, { label: string; group: Group; tone: string }> = {
  failing: { label: "Failing", group: "problem", tone: "bad" },
  trigger_failing: { label: "Trigger failing", group: "problem", tone: "bad" },
  degraded: { label: "Degraded", group: "problem", tone: "bad" },
  edit_failed: { label: "Edit failed", group: "problem", tone: "warn" },
  blocked: { label: "No room", group: "problem", tone: "warn" },
  unknown: { label: "Unknown", group: "problem", tone: "warn" },
  panic: { label: "Panic mode", group: "awake", tone: "panic" },
  waking: { label: "Waking", group: "awake", tone: "busy" },
  not_ready: { label: "Not ready", group: "awake", tone: "warn" },
  scaling_up: { label: "Scaling up", group: "awake", tone: "busy" },
  scaling_down: { label: "Scaling down", group: "awake", tone: "busy" },
  running: { label: "Running", group: "awake", tone: "good" },
  dozing: { label: "Dozing", group: "asleep", tone: "busy" },
  asleep: { label: "Asleep", group: "asleep", tone: "idle" },
};

export function Badge({ state }: { state: State }) {
  return <span class={`badge ${STATES[state].tone}`}>{STATES[state].label}</span>;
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

/** A link to the service itself, or else where it runs. */
export function Place({ row: { url, place, is_worker } }: { row: Row }) {
  if (url === null) return <>{is_worker && /:\d+$/.test(place) ? "worker" : place}</>;
  const address = url.replace(/^http:\/\//, "");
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
