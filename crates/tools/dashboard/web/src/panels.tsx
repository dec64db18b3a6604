// The service view's lists: output, latency, cold starts, rejections, revisions and decisions.

import type { ComponentChildren } from "preact";
import type { ColdStartTimes, Percentiles, RevisionReport, ServiceView } from "./api";
import { Figure, PathName, Pods } from "./figures";
import { ago, duration, number, outcome, shortName } from "./format";

/** Until a pod is ready, in order. The keys are those of the status API, and name colours in the style sheet. */
const PHASES = Object.entries({
  signal: "Signal",
  order: "Order",
  start: "App start",
});
const NO_ACTIVATOR = "Not available: no activator reports it.";

export function Card({
  title,
  note,
  children,
}: {
  title: string;
  note?: string | undefined;
  children: ComponentChildren;
}) {
  return (
    <section class="card">
      <header>
        <h2>{title}</h2>
        <span class="muted">{note}</span>
      </header>
      {children}
    </section>
  );
}

export function LastLines({ service: { name, last_lines, state } }: { service: ServiceView }) {
  if (last_lines === null || state === "invalid") return null;
  return (
    <Card title="Last lines" note={`For more, run zeroscale logs ${name}`}>
      {last_lines.length === 0 ? (
        <p class="muted">The app has written nothing.</p>
      ) : (
        <div class="output" tabIndex={0} role="group" aria-label="The app's output">
          <pre>{last_lines.join("\n")}</pre>
        </div>
      )}
    </Card>
  );
}

export function Latency({ service }: { service: ServiceView }) {
  const rows: [string, Percentiles | null][] = [
    ["Requests of the last minutes, to the first byte", service.request_latency],
    ["All cold starts, to a ready pod", service.cold_start_latency],
  ];
  if (rows.every(([, times]) => times === null)) {
    return (
      <Card title="Latency">
        <p class="muted">
          {service.cold_start_count === null ? NO_ACTIVATOR : "No response from the app in the last minutes."}
        </p>
      </Card>
    );
  }
  const note = service.latency_is_bound ? "The highest of its activators and revisions" : undefined;
  return (
    <Card title="Latency" note={note}>
      <table class="latency">
        <thead>
          <tr>
            <td />
            {["p50", "p95", "p99", "Count"].map((label) => (
              <th key={label} scope="col" class="numeric">
                {label}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map(
            ([label, times]) =>
              times && (
                <tr key={label}>
                  <th scope="row">{label}</th>
                  {[times.p50_seconds, times.p95_seconds, times.p99_seconds].map((seconds, index) => (
                    <td key={index} class="numeric">
                      {duration(seconds)}
                    </td>
                  ))}
                  <td class="numeric">{number(times.count)}</td>
                </tr>
              ),
          )}
        </tbody>
      </table>
    </Card>
  );
}

export function ColdStarts({ service: { cold_starts, cold_start_count } }: { service: ServiceView }) {
  const [newest] = cold_starts;
  if (cold_start_count === null || !newest) {
    return (
      <Card title="Cold starts">
        <p class="muted">{cold_start_count === null ? NO_ACTIVATOR : "None yet."}</p>
      </Card>
    );
  }
  const seconds = (start: ColdStartTimes, phase: string) => start.phase_seconds[phase] ?? 0;
  const total = (start: ColdStartTimes) => PHASES.reduce((sum, [phase]) => sum + seconds(start, phase), 0);
  const describe = (start: ColdStartTimes) =>
    PHASES.map(([phase, label]) => `${label} ${duration(seconds(start, phase))}`).join(", ");
  const longest = Math.max(...cold_starts.map(total));
  return (
    <Card title="Cold starts" note={`${number(cold_start_count)} in all, with the newest one's phases`}>
      <ul class="bars">
        {cold_starts.map((start, index) => (
          <li key={index}>
            <span class="muted">{ago(start.since_seconds)}</span>
            <span class="bar" role="img" aria-label={describe(start)} title={describe(start)}>
              {PHASES.map(([phase]) => (
                <span
                  key={phase}
                  style={{ width: `${(100 * seconds(start, phase)) / longest}%`, color: `var(--phase-${phase})` }}
                />
              ))}
            </span>
            <strong>{duration(total(start))}</strong>
          </li>
        ))}
      </ul>
      <dl class="phases" aria-label="Phases of the newest cold start">
        {PHASES.map(([phase, label]) => (
          <div key={phase}>
            <dt>
              <span class="swatch square" style={{ color: `var(--phase-${phase})` }} />
              {label}
            </dt>
            <dd>{duration(seconds(newest, phase))}</dd>
          </div>
        ))}
      </dl>
    </Card>
  );
}

export function Rejections({ counts }: { counts: ServiceView["rejections"] }) {
  const reasons = Object.entries(counts ?? {}).sort(([, a], [, b]) => b - a);
  const most = reasons[0]?.[1] ?? 1;
  return (
    <Card title="Rejections" note="Since the activator started">
      {reasons.length === 0 ? (
        <p class="muted">{counts === null ? NO_ACTIVATOR : "None."}</p>
      ) : (
        <ul class="bars">
          {reasons.map(([reason, times]) => (
            <li key={reason}>
              <code>{reason}</code>
              <span class="bar">
                <span class="error" style={{ width: `${(100 * times) / most}%` }} />
              </span>
              <strong>{number(times)}</strong>
            </li>
          ))}
        </ul>
      )}
    </Card>
  );
}

export function Revisions({ revisions }: { revisions: RevisionReport[] }) {
  return (
    <Card title="Revisions">
      <table>
        <thead>
          <tr>
            <th scope="col">Name</th>
            <th scope="col" class="numeric">
              Pods
            </th>
            <th scope="col" class="numeric">
              Req/s
            </th>
          </tr>
        </thead>
        <tbody>
          {revisions.map(({ revision, ready, wanted, request_rate, trouble }) => (
            <tr key={revision}>
              <td>
                {shortName(revision)} {trouble !== null && <span class="error">cannot serve</span>}
              </td>
              <td class="numeric">
                <Pods ready={ready} wanted={wanted} />
              </td>
              <td class="numeric">
                <Figure value={request_rate} />
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </Card>
  );
}

export function Decisions({ revisions, isWorker }: { revisions: RevisionReport[]; isWorker: boolean }) {
  const decisions = revisions
    .flatMap(({ revision, decisions }) => decisions.map((decision) => ({ ...decision, revision })))
    .sort((a, b) => a.since_seconds - b.since_seconds);
  return (
    <Card title="Decisions" note="Newest first">
      {decisions.length === 0 && <p class="muted">None yet.</p>}
      <ol class="decisions" tabIndex={0} aria-label="Decision log">
        {decisions.map(({ since_seconds, wanted, panic_mode, path, why, times, revision }, index) => (
          <li key={index}>
            <span class="muted">{ago(since_seconds)}</span>
            <div>
              <strong>{outcome(wanted)}</strong>
              <span class="muted">
                {!isWorker && " · "}
                {!isWorker && <PathName path={path} />}
                {panic_mode && " · Panic mode"}
                {revisions.length > 1 && ` · ${shortName(revision)}`}
                {times > 1 && ` · ${number(times)} times`}
              </span>
              <p>{why}</p>
            </div>
          </li>
        ))}
      </ol>
    </Card>
  );
}
