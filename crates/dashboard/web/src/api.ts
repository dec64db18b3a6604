// The responses of /api/updates. `null` always means that no source supplies the figure.

export interface Update<T> {
  version: number;
  /** Unix seconds. */
  now: number;
  sources: Source[];
  data: T;
}

export interface Source {
  name: string;
  kind: "instance" | "autoscaler" | "activator" | null;
  error: string | null;
  /** Rejected edits of the files that an instance serves. */
  notices: string[];
  /** A notice is about no single service, so it counts as a problem of its own. */
  has_problem: boolean;
}

export type State =
  | "unknown"
  | "failing"
  | "trigger_failing"
  | "edit_failed"
  | "degraded"
  | "blocked"
  | "waking"
  | "panic"
  | "scaling_up"
  | "scaling_down"
  | "running"
  | "dozing"
  | "asleep";

export interface Row {
  id: string;
  name: string;
  place: string;
  /** Where a local service takes requests. */
  url: string | null;
  is_worker: boolean;
  state: State;
  wanted: number | null;
  ready: number | null;
  path: string | null;
  in_flight: number | null;
  in_flight_is_average: boolean;
  held: number | null;
  rate: number | null;
  decision: Decision | null;
  trouble: string | null;
  /** Its last exit, while it keeps crashing. */
  crash: string | null;
  /** What its container waits for. */
  obstacle: string | null;
  /** The name and the error of each. */
  failing_triggers: [string, string][];
  /** The memory of a dozing pod, and any problems. */
  doze: string | null;
  /** The dependencies that its first pod waits for. */
  waiting_for: string[];
  /** The service that keeps it from zero. */
  needed_by: string | null;
  /** Why its last edit has not taken effect. */
  failed_edit: string | null;
  /** What goes wrong although its pods run. */
  warnings: string[];
  last_used_seconds: number | null;
  sleeps_in_seconds: number | null;
  /** What keeps it from zero whatever its load. */
  kept_by: "min-scale" | "needs" | "trigger" | null;
  memory_bytes: number | null;
  /** From 0 to 1. */
  share_asleep: number | null;
}

export interface Decision {
  since_seconds: number;
  times: number;
  wanted: number | null;
  panic_mode: boolean;
  path: string;
  why: string;
}

export interface Service extends Row {
  lead: string;
  /** Where other machines reach it. */
  hosts: string[];
  restarts: number | null;
  last_exit: { since_seconds: number; text: string } | null;
  /** Its dependencies. */
  needs: string[];
  revisions: Revision[];
  rejections: Record<string, number> | null;
  cold_start_count: number | null;
  cold_starts: ColdStart[];
  last_request: { since_seconds: number; request: string } | null;
  /** The requests of the last one or two minutes. */
  recent: { requests: number; server_errors: number; abandoned: number } | null;
  woken: { since_seconds: number; by: string } | null;
  request_latency: Percentiles | null;
  cold_start_latency: Percentiles | null;
  /** The percentiles are the highest of several activators or revisions. */
  latency_is_bound: boolean;
  history: History;
}

export interface Percentiles {
  count: number;
  p50_seconds: number;
  p95_seconds: number;
  p99_seconds: number;
}

export interface Revision {
  revision: string;
  wanted: number | null;
  ready: number;
  metric: string;
  target: number | null;
  stable_window_seconds: number;
  panic_window_seconds: number;
  request_rate: number | null;
  trouble: string | null;
  decisions: Decision[];
  signals?: { requests: "scale" | "wake" | "never"; sources: Signal[] };
}

export interface Signal {
  name: string;
  type: string;
  state: string;
  unit: "percent" | "cores" | "bytes" | "per-pod" | "total";
  target: number | null;
}

export interface ColdStart {
  since_seconds: number;
  phase_seconds: Record<string, number>;
}

export interface History {
  /** Oldest first; `null` is a gap. */
  samples: [number, Figures | null][];
  observed_seconds: number;
  pod_seconds: number;
  peak_pods: number;
}

export type Curve = "stable" | "panic" | "target" | "wanted" | "ready";

export interface Figures extends Record<Curve, number | null> {
  /** The value and the target of each signal. */
  signals: [number | null, number | null][];
}

const token = new URLSearchParams(location.search).get("token") ?? "";

/** The URL of one of the server's routes. Each of them needs the token. */
export function url(path: string, query: Record<string, string> = {}): string {
  return `${path}?${new URLSearchParams({ token, ...query }).toString()}`;
}
