// One service: its current figures, its charts and its panels.

import type { ComponentChildren } from "preact";
import type { History, ServiceView } from "./api";
import { Chart, type Line } from "./chart";
import {
  Badge,
  Figure,
  InFlight,
  LastUsed,
  Memory,
  PathName,
  Place,
  Pods,
  ShareAsleep,
  SleepsIn,
  Unavailable,
} from "./figures";
import { ago, count, number, span } from "./format";
import { Frame } from "./frame";
import { SignalCharts } from "./signals";
import { useLive } from "./live";
import { Notices } from "./notices";
import { Card, ColdStarts, Decisions, LastLines, Latency, Rejections, Revisions } from "./panels";

const LOAD_LINES: Line[] = [
  { key: "stable", style: "area" },
  { key: "panic", style: "line" },
  { key: "target", style: "dashed" },
];
const POD_LINES: Line[] = [
  // Drawn first, so that it shows only where it differs.
  { key: "wanted", style: "dashed" },
  { key: "ready", style: "area" },
];
const METRICS: Record<string, string> = { concurrency: "Concurrent requests", rps: "Requests per second" };

export function ServiceView({ id, list }: { id: string; list: string }) {
  const live = useLive<ServiceView | null>(id);
  const service = live.update?.data;
  const name = service?.name ?? id.slice(id.lastIndexOf("/") + 1);
  return (
    <Frame live={live} name={name} list={list}>
      <div class="title">
        <h1>{name}</h1>
        {service && <Badge row={service} />}
        <span class="muted">{service && <Place row={service} />}</span>
      </div>
      {service === null && <p class="card empty">No source lists this service.</p>}
      {service && <Notices service={service} />}
      {service?.group === "problem" && <LastLines service={service} />}
      {service && <Details service={service} />}
      {service && service.group !== "problem" && <LastLines service={service} />}
    </Frame>
  );
}

function Relations({ service: { hosts, needs, needed_by } }: { service: ServiceView }) {
  if (hosts.length === 0 && needs.length === 0 && needed_by === null) return null;
  return (
    <p class="muted needs">
      {hosts.length > 0 && `Published at ${hosts.join(", ")}. `}
      {needs.length > 0 && `Needs ${needs.join(", ")}. `}
      {needed_by !== null && `Needed by ${needed_by}.`}
    </p>
  );
}

function RecentRequests({ service: { recent, last_request } }: { service: ServiceView }) {
  if (recent === null && last_request === null) return null;
  const share = (part: number) => `${number((100 * part) / (recent?.requests ?? 1))} %`;
  return (
    <p class="muted requests">
      {recent !== null &&
        `Of its last ${count(recent.requests, "request")}, ${share(recent.server_errors)} got a 5xx response and ` +
          `${share(recent.abandoned)} were abandoned. `}
      {last_request !== null && `Last request ${ago(last_request.since_seconds)}: ${last_request.request}`}
    </p>
  );
}

function Details({ service }: { service: ServiceView }) {
  const lead = service.revisions.find(({ revision }) => revision === service.lead);
  if (!lead) return null;
  // JSON carries an infinite target as null.
  const perPod = Number.isFinite(lead.target) ? `, target ${number(lead.target)} per pod` : "";
  const { samples } = service.history;
  return (
    <>
      <Relations service={service} />
      <dl class={`card flush tiles${service.is_worker ? " two" : ""}`}>
        <Tile label="Pods">
          <Pods ready={service.ready} wanted={service.wanted} />
        </Tile>
        {!service.is_worker && (
          <>
            <Tile label="In flight">
              <InFlight row={service} />
            </Tile>
            <Tile label="Held">
              <Figure value={service.held} />
            </Tile>
            <Tile label="Requests/s">
              <Figure value={service.rate} />
            </Tile>
            <Tile label="Path">
              <PathName path={service.path} />
            </Tile>
          </>
        )}
        <Tile label="Pod-seconds saved">
          <Saved history={service.history} />
        </Tile>
      </dl>
      <dl class="card flush tiles use">
        <Tile label="Last used">
          <LastUsed row={service} />
        </Tile>
        <Tile label="Sleeps in">
          <SleepsIn row={service} />
        </Tile>
        <Tile label="Memory">
          <Memory row={service} />
        </Tile>
        <Tile label="Time asleep">
          <ShareAsleep row={service} />
        </Tile>
        <Tile label="Last woken">
          {service.woken === null ? (
            <span class="muted">–</span>
          ) : (
            <>
              {ago(service.woken.since_seconds)} <small class="muted">by {service.woken.by}</small>
            </>
          )}
        </Tile>
      </dl>
      <RecentRequests service={service} />
      <div class="grid">
        {!service.is_worker && (
          <Card title="Load" note={(METRICS[lead.metric] ?? lead.metric) + perPod}>
            <Chart
              lines={LOAD_LINES}
              labels={[
                `Stable (${span(lead.stable_window_seconds)})`,
                `Panic (${span(lead.panic_window_seconds)})`,
                "Target × ready pods",
              ]}
              description="The average load in both windows and the target, over time"
              samples={samples}
            />
          </Card>
        )}
        <SignalCharts signals={lead.signals?.sources ?? []} samples={samples} />
        <Card title="Pods">
          <Chart
            lines={POD_LINES}
            labels={["Desired", "Ready"]}
            description="Ready and desired pods over time"
            samples={samples}
            wholeNumbers
          />
        </Card>
        {!service.is_worker && (
          <div class="stack">
            <Latency service={service} />
            <ColdStarts service={service} />
            <Rejections counts={service.rejections} />
            {service.revisions.length > 1 && <Revisions revisions={service.revisions} />}
          </div>
        )}
        <Decisions revisions={service.revisions} isWorker={service.is_worker} />
      </div>
    </>
  );
}

function Tile({ label, children }: { label: string; children: ComponentChildren }) {
  return (
    <div>
      <dt>{label}</dt>
      <dd>{children}</dd>
    </div>
  );
}

/** The baseline is a fixed number of pods, sized for the peak. */
function Saved({ history: { observed_seconds, pod_seconds, peak_pods } }: { history: History }) {
  if (observed_seconds === 0) return <Unavailable />;
  const fixedPods = Math.max(1, peak_pods);
  const saved = Math.max(0, fixedPods * observed_seconds - pod_seconds);
  return (
    <>
      {number(Math.round(saved))}{" "}
      <small class="muted">
        {Math.round((100 * saved) / (fixedPods * observed_seconds))}% less than {count(fixedPods, "pod")} always on,
        over {span(observed_seconds)}
      </small>
    </>
  );
}
