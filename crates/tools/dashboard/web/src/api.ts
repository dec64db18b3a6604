// Generated from the Rust types by src/model/typescript.rs. Do not edit.

/**
 * Advice for a revision whose pods respond slowly under load.
 */
export type CapacityReport = {
/**
 * `learned` if the autoscaler adds pods according to `rate`, or `saturated` if it only gives advice.
 */
state: string,
/**
 * The responses per second that one pod manages.
 */
rate: number,
/**
 * The suggested value for `container-concurrency` or `target`.
 */
suggested: number, };

/**
 * One cold start, from the first request to the first response.
 */
export type ColdStartTimes = {
/**
 * How long ago it ended.
 */
since_seconds: number,
/**
 * The length of each phase.
 */
phase_seconds: { [key in string]: number }, };

/**
 * One decision, or several equal ones in a row.
 */
export type DecisionStatus = {
/**
 * How long ago the decision was first made, in seconds.
 */
since_seconds: number,
/**
 * How long ago the decision was last made, in seconds.
 */
last_seconds: number,
/**
 * The number of merged decisions.
 */
times: number, wanted: number | null,
/**
 * Desired pods before the minimum and maximum apply; `None` without data.
 */
desired: number | null,
/**
 * Ready pods at the time.
 */
ready: number | null,
/**
 * Average load over the stable window at the time.
 */
stable: number | null,
/**
 * Average load over the panic window at the time.
 */
panic: number | null, panic_mode: boolean,
/**
 * `activator` or `direct`.
 */
path: string,
/**
 * Each limit that applied, in order.
 */
limits: Array<LimitStatus>,
/**
 * The calculation and the limits in one sentence.
 */
why: string, };

export type DozeReport = {
/**
 * How long the pod has dozed.
 */
for_seconds: number,
/**
 * The pod's memory before it was paged out. `None` until the pod is paged out, or if the platform does not
 * measure memory.
 */
before_mib: number | null,
/**
 * The pod's memory after it was paged out and warmed up. `None` whenever `before_mib` is.
 */
after_mib: number | null,
/**
 * The reasons why the doze freed less memory than it could have, as a message for each reason code.
 */
problems: { [key in string]: string },
/**
 * The memory and the problems in a sentence.
 */
summary: string, };

/**
 * A service at one moment.
 */
export type Figures = { stable: number | null, panic: number | null,
/**
 * The target of all ready pods together.
 */
target: number | null, wanted: number | null, ready: number,
/**
 * Pods in any phase.
 */
pods: number,
/**
 * The value and the target of each signal. A target per pod is that of all ready pods together.
 */
signals: Array<[number | null, number | null]>, };

export type Group = "problem" | "awake" | "asleep";

export type History = {
/**
 * Unix seconds, oldest first. `None` is a gap, and a constant stretch has only its two ends.
 */
samples: Array<[number, Figures | null]>,
/**
 * The totals leave the gaps out, and go back further than the samples.
 */
observed_seconds: number, pod_seconds: number, peak_pods: number, };

/**
 * A crash, a failed start, or a kill after the stop timeout.
 */
export type LastExit = { since_seconds: number, text: string,
/**
 * It is one of several crashes in a row.
 */
is_crashing: boolean, };

/**
 * A sampled request, as the status API reports it.
 */
export type LastRequest = {
/**
 * How long ago the request arrived.
 */
since_seconds: number,
/**
 * A description such as `GET /health from 192.0.2.7`.
 */
request: string, };

/**
 * One limit that applied.
 */
export type LimitStatus = {
/**
 * The limit's name, such as `max-scale`.
 */
limit: string,
/**
 * The pod count before the limit.
 */
from: number,
/**
 * The pod count after the limit.
 */
to: number, };

/**
 * The services that a revision needs, and the service that needs the revision.
 */
export type NeedsReport = {
/**
 * The revision's dependencies.
 */
services: Array<string>,
/**
 * The dependencies that the revision's first pod waits for.
 */
waiting_for: Array<string>,
/**
 * The other dependencies that have no ready pod yet. Empty while the revision should have no pods.
 */
starting: Array<string>,
/**
 * The service that keeps the revision from scaling to zero, directly or through other services.
 */
needed_by: string | null,
/**
 * The state of the service in `needed_by`: `active`, `dozing` or `has-pods`.
 */
needed_by_state: string | null, };

/**
 * The percentiles of a revision's times.
 */
export type Percentiles = {
/**
 * The number of times that were measured.
 */
count: number, p50_seconds: number, p95_seconds: number, p99_seconds: number, };

export type PodStatus = { name: string,
/**
 * `starting`, `ready` or `terminating`.
 */
phase: string,
/**
 * The address of the pod's sidecar.
 */
address: string,
/**
 * How long the pod has been in that phase, in seconds.
 */
for_seconds: number,
/**
 * How long the app took to become ready, in seconds.
 */
start_took_seconds: number | null, };

export type Problem = {
/**
 * The state in which it puts the service. `None` for one that is only worth knowing.
 */
state: State | null,
/**
 * A clause, such as `it keeps crashing`.
 */
title: string,
/**
 * It may quote the app or the user's file.
 */
cause: string | null,
/**
 * Both in one line, for a place that shows the state too.
 */
line: string, };

/**
 * What became of the requests of the last one or two minutes.
 */
export type Recent = { requests: number, server_errors: number,
/**
 * The requests whose client left before a response began.
 */
abandoned: number, };

/**
 * One revision in `GET /status`.
 */
export type RevisionReport = {
/**
 * Requests per second, over the last three seconds; `None` while the revision's pods report nothing.
 */
request_rate: number | null,
/**
 * Average concurrency over the same time, held requests included.
 */
concurrency: number | null,
/**
 * The demand of CPU, memory and triggers at the last decision, if the revision scales on any.
 */
signals?: SignalsReport | null, doze?: DozeReport | null, needs?: NeedsReport | null,
/**
 * The last wake-up and the next sleep.
 */
sleep: SleepReport, capacity?: CapacityReport | null,
/**
 * `namespace/name`.
 */
revision: string, service: string,
/**
 * Pods wanted; `None` before the first decision.
 */
wanted: number | null, ready: number,
/**
 * All pods, in any phase.
 */
pods: Array<PodStatus>,
/**
 * `stable` or `panic`.
 */
mode: string,
/**
 * `activator` or `direct`.
 */
path: string,
/**
 * What load is measured in: `concurrency` or `rps`.
 */
metric: string,
/**
 * Target load per pod.
 */
target: number,
/**
 * Average load over the stable window.
 */
stable: number,
/**
 * Length of the stable window, in seconds.
 */
stable_window_seconds: number,
/**
 * Average load over the panic window.
 */
panic: number,
/**
 * Length of the panic window, in seconds.
 */
panic_window_seconds: number,
/**
 * The spare load beyond the burst capacity. If it is negative, requests must pass through the activator.
 */
excess_burst_capacity: number,
/**
 * Wanted pods that `--max-pods` keeps from starting.
 */
no_room: number,
/**
 * Why pods cannot be started, if they cannot.
 */
trouble: string | null,
/**
 * Stats dropped as invalid.
 */
dropped_stats: number,
/**
 * The last decisions, newest first.
 */
decisions: Array<DecisionStatus>, };

/**
 * A row of the overview. A figure that no source supplies is `None`.
 */
export type Row = { id: string, name: string, place: string, url: string | null, is_worker: boolean, wanted: number | null, ready: number | null, path: string | null, in_flight: number | null,
/**
 * `in_flight` is the autoscaler's recent average, not an activator's count.
 */
in_flight_is_average: boolean, held: number | null, rate: number | null, decision: DecisionStatus | null, state: State, label: string, group: Group,
/**
 * The state and its reason, without the subject and the full stop, such as `is starting`.
 */
sentence: string,
/**
 * The worst comes first.
 */
problems: Array<Problem>,
/**
 * What one of its pods waits for, unless that is among the problems.
 */
obstacle: string | null, last_used_seconds: number | null, sleeps_in_seconds: number | null,
/**
 * What keeps it from zero whatever its load: `min-scale`, `needs` or `trigger`.
 */
kept_by: "min-scale" | "needs" | "trigger" | null, memory_bytes: number | null,
/**
 * From 0 to 1.
 */
share_asleep: number | null, };

export type ServiceView = { history: History,
/**
 * The revision whose metric, windows and target label the load chart.
 */
lead: string | null,
/**
 * The memory of a dozing pod, and any problems.
 */
doze: string | null,
/**
 * The dependencies that its first pod waits for.
 */
waiting_for: Array<string>,
/**
 * The service that keeps it from zero.
 */
needed_by: string | null, last_lines: Array<string> | null, hosts: Array<string>, restarts: number | null, last_exit: LastExit | null,
/**
 * Its dependencies.
 */
needs: Array<string>, revisions: Array<RevisionReport>, rejections: { [key in string]: number } | null, cold_start_count: number | null, cold_starts: Array<ColdStartTimes>, woken: WakeReport | null, last_request: LastRequest | null, recent: Recent | null, request_latency: Percentiles | null, cold_start_latency: Percentiles | null,
/**
 * The percentiles are the highest of several activators or revisions.
 */
latency_is_bound: boolean, id: string, name: string, place: string, url: string | null, is_worker: boolean, wanted: number | null, ready: number | null, path: string | null, in_flight: number | null,
/**
 * `in_flight` is the autoscaler's recent average, not an activator's count.
 */
in_flight_is_average: boolean, held: number | null, rate: number | null, decision: DecisionStatus | null, state: State, label: string, group: Group,
/**
 * The state and its reason, without the subject and the full stop, such as `is starting`.
 */
sentence: string,
/**
 * The worst comes first.
 */
problems: Array<Problem>,
/**
 * What one of its pods waits for, unless that is among the problems.
 */
obstacle: string | null, last_used_seconds: number | null, sleeps_in_seconds: number | null,
/**
 * What keeps it from zero whatever its load: `min-scale`, `needs` or `trigger`.
 */
kept_by: "min-scale" | "needs" | "trigger" | null, memory_bytes: number | null,
/**
 * From 0 to 1.
 */
share_asleep: number | null, };

/**
 * One resource or trigger.
 */
export type SignalReport = {
/**
 * The trigger's name, or the resource with its container, as in `cpu` and `cpu/app`.
 */
name: string,
/**
 * The trigger's type, `cpu` or `memory`.
 */
type: string,
/**
 * `active`, `inactive`, `measured`, `idle`, `unread`, `stale`, `failing` or `fallback`.
 */
state: string,
/**
 * `percent`, `cores` or `bytes`; for a trigger, whether its target is `per-pod` or `total`.
 */
unit: "percent" | "cores" | "bytes" | "per-pod" | "total",
/**
 * The latest reading, in `unit`.
 */
value: number | null,
/**
 * The configured target, in `unit`.
 */
target: number | null,
/**
 * Pods that the signal needs.
 */
pods: number | null,
/**
 * Failed or missed polls in a row.
 */
failures: number,
/**
 * The source's error message, if the signal has no value.
 */
error: string | null, };

/**
 * The demand of CPU, memory and triggers in one decision.
 */
export type SignalsReport = {
/**
 * The role of requests: `scale`, `wake` (they need one pod at most) or `never` (a worker).
 */
requests: string,
/**
 * Pods that requests need; `None` while the request load is unknown.
 */
request_pods: number | null,
/**
 * The resources, then the triggers.
 */
sources: Array<SignalReport>,
/**
 * The rules that led from `request_pods` to the desired pods, in order.
 */
limits: Array<LimitStatus>,
/**
 * Seconds left of the cooldown, if it is running.
 */
cooldown_seconds: number | null, };

export type SleepReport = {
/**
 * How long ago the revision last had a request, an active trigger or an active dependant.
 */
last_used_seconds: number | null,
/**
 * The estimated time until the last pod stops, if nothing uses the revision again. `None` at zero pods, or if
 * `kept_by` is set.
 */
sleeps_in_seconds: number | null,
/**
 * What keeps the revision from scaling to zero at any load: `min-scale`, `needs` or `trigger`.
 */
kept_by: string | null,
/**
 * The share of the time without pods, since the autoscaler first saw the revision.
 */
share_asleep: number,
/**
 * The last wake-up.
 */
woken: WakeReport | null, };

export type SourceState = { name: string,
/**
 * `None` if the source has never responded.
 */
kind: "instance" | "autoscaler" | "activator" | null, error: string | null, notices: Array<string>,
/**
 * A notice is about no single service, so it counts as a problem of its own.
 */
has_problem: boolean, };

export type State = "unknown" | "invalid" | "failing" | "trigger_failing" | "edit_failed" | "blocked" | "not_ready" | "degraded" | "waking" | "scaling_up" | "scaling_down" | "stopping" | "running" | "dozing" | "asleep";

/**
 * A response of `/api/updates`.
 */
export type Update<T> = { version: number, now: number, sources: Array<SourceState>, data: T, };

export type WakeReport = {
/**
 * How long ago the revision woke.
 */
since_seconds: number,
/**
 * The cause in words: a request, a trigger, a dependant or a rule.
 */
by: string, };
