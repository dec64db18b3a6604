//! The settings. They are applied in this order, so a row may depend on those above it.

use super::DefaultValue::{Derived, Fixed};
use super::Kind::{Choice, Count, Duration, List, Number, Percent, Text};
use super::Platform::{File, Local, Simulator};
use super::{Setting, Value};
use crate::revision::{Metric, NO_LIMIT, WindowSpec};
use crate::service::{DEFAULT_REQUEST_TIMEOUT, HoldSlot, StopSignal};

/// An upper bound of this size or more only guards against overflow, and is not documented.
pub const UNBOUNDED: f64 = i32::MAX as f64;
/// The upper bound of a count or a duration that has no limit of its own.
const ANY: f64 = u32::MAX as f64;
/// The lower bound of a duration that must be more than zero.
const ABOVE_ZERO: f64 = 1e-9;
/// The smallest target, both before and after the utilization is applied.
const TARGET_MIN: f64 = 0.01;

/// The fields that a row has unless it sets them.
const ROW: Setting = Setting {
    name: "",
    help: "",
    kind: Count,
    range: 0.0..=ANY,
    default: Fixed("0"),
    except: &[],
    heading: "Scaling",
    file: "",
    resource: "",
    annotation: "",
    config: "",
    compose: "",
    decides: true,
    restarts_pods: false,
    needs_requests: false,
    is_per_app: false,
    not_for_containers: "",
    get: |_| Value::Number(0.0),
    set: |_, _| {},
};

/// Declares a static [`Setting`] for each row, and `ALL`, which lists the rows in order.
macro_rules! table {
    ($($id:ident { $($field:ident: $value:expr),* $(,)? })*) => {
        $(pub static $id: Setting = Setting { $($field: $value,)* ..ROW };)*
        pub static ALL: &[&Setting] = &[$(&$id),*];
    };
}

table! {
    CONCURRENCY {
        name: "container-concurrency", file: "containerConcurrency", resource: "containerConcurrency",
        restarts_pods: true,
        help: "Most requests that one pod gets at a time; 0 = no limit",
        get: |spec| spec.container_concurrency.into(),
        set: |spec, value| spec.container_concurrency = value.number() as u32,
    }
    METRIC {
        name: "metric", file: "scale.metric", resource: "scaling.metric", annotation: "autoscaling.knative.dev/metric",
        help: "What load is measured in: requests in progress, or requests per second",
        kind: Choice(&["concurrency", "rps"]), default: Fixed("concurrency"),
        get: |spec| (spec.scale.metric == Metric::Rps).into(),
        set: |spec, value| spec.scale.metric = if value.number() == 0.0 { Metric::Concurrency } else { Metric::Rps },
    }
    TARGET {
        name: "target", file: "scale.target", resource: "scaling.target", annotation: "autoscaling.knative.dev/target",
        help: "Load that one pod can handle, at most the concurrency limit",
        kind: Number, range: TARGET_MIN..=UNBOUNDED,
        default: Derived("the concurrency limit, else 100; 200 for rps", |spec| {
            spec.scale.metric.default_total(spec.container_concurrency).into()
        }),
        // The user's target is `scale.total`. `scale.target` is the share of it that the next row sets.
        get: |spec| spec.scale.total.into(),
        set: |spec, value| spec.scale.total = match (spec.scale.metric, spec.container_concurrency) {
            (Metric::Concurrency, limit @ 1..) => value.number().min(limit.into()),
            _ => value.number(),
        },
    }
    UTILIZATION {
        name: "target-utilization-percentage", config: "container-concurrency-target-percentage",
        file: "scale.targetUtilizationPercentage", resource: "scaling.targetUtilizationPercentage",
        annotation: "autoscaling.knative.dev/target-utilization-percentage",
        help: "Share of a concurrency or rps target to aim for",
        kind: Percent, range: 1.0..=100.0, default: Fixed("70"),
        get: |spec| (spec.scale.target / spec.scale.total * 100.0).into(),
        set: |spec, value| spec.scale.target = (spec.scale.total * value.number() / 100.0).max(TARGET_MIN),
    }
    LEARN_CAPACITY {
        name: "learn-capacity", file: "scale.learnCapacity", resource: "scaling.learnCapacity",
        annotation: "zeroscale.dev/learn-capacity",
        help: "Add pods when responses slow down and most clients give up; only without a concurrency limit",
        kind: Choice(&["false", "true"]), default: Fixed("false"),
        get: |spec| spec.learns_capacity.into(),
        set: |spec, value| spec.learns_capacity = value.is_true(),
    }
    MIN_SCALE {
        name: "min-scale", file: "scale.min", resource: "scaling.minScale",
        annotation: "autoscaling.knative.dev/min-scale", config: "min-scale",
        help: "Minimum number of pods",
        get: |spec| spec.bounds.min_scale.into(),
        set: |spec, value| spec.bounds.min_scale = value.pods(),
    }
    MAX_SCALE {
        name: "max-scale", file: "scale.max", resource: "scaling.maxScale",
        annotation: "autoscaling.knative.dev/max-scale", config: "max-scale",
        help: "Maximum number of pods; 0 = no limit",
        // A local app may keep its data in a file. A higher minimum lifts that default: see `Given::resolve`.
        default: Fixed("10"), except: &[(File, "0"), (Local, "1")],
        get: |spec| spec.bounds.max_scale.into(),
        set: |spec, value| spec.bounds.max_scale = value.pods(),
    }
    ACTIVATION_SCALE {
        name: "activation-scale", file: "scale.activation", resource: "scaling.activationScale",
        annotation: "autoscaling.knative.dev/activation-scale",
        help: "Minimum number of pods while the service has load",
        default: Fixed("1"),
        get: |spec| spec.scale.activation_scale.into(),
        set: |spec, value| spec.scale.activation_scale = value.pods(),
    }
    INITIAL_SCALE {
        name: "initial-scale", file: "scale.initial", heading: "",
        annotation: "autoscaling.knative.dev/initial-scale", config: "initial-scale",
        help: "Pods to reach once, when the revision is new",
        default: Derived("the minimum", |spec| spec.bounds.min_scale.into()),
        get: |spec| spec.scale.initial_scale.into(),
        set: |spec, value| spec.scale.initial_scale = value.pods(),
    }
    WINDOW {
        name: "window", file: "scale.window", resource: "scaling.window",
        annotation: "autoscaling.knative.dev/window", config: "stable-window",
        help: "Stable window: the whole seconds over which load is averaged, and the least idle time before zero",
        kind: Duration, range: 6.0..=3600.0, default: Fixed("60s"),
        get: |spec| spec.windows.stable.into(),
        set: |spec, value| {
            spec.windows.stable = value.duration();
            spec.scale.stable_window = value.duration();
        },
    }
    PANIC_WINDOW {
        name: "panic-window-percentage", file: "scale.panicWindowPercentage", resource: "scaling.panicWindowPercentage",
        annotation: "autoscaling.knative.dev/panic-window-percentage", config: "panic-window-percentage",
        help: "Length of the panic window as a share of the stable one, rounded to seconds",
        kind: Percent, range: 1.0..=100.0, default: Fixed("10"),
        get: |spec| (spec.windows.panic.div_duration_f64(spec.windows.stable) * 100.0).into(),
        set: |spec, value| spec.windows.panic = WindowSpec::panic_of(spec.windows.stable, value.number()),
    }
    PANIC_THRESHOLD {
        name: "panic-threshold-percentage", config: "panic-threshold-percentage",
        file: "scale.panicThresholdPercentage", resource: "scaling.panicThresholdPercentage",
        annotation: "autoscaling.knative.dev/panic-threshold-percentage",
        help: "Panic mode starts when the panic window needs this share of the ready pods",
        kind: Percent, range: 110.0..=1000.0, default: Fixed("200"),
        get: |spec| (spec.scale.panic_threshold * 100.0).into(),
        set: |spec, value| spec.scale.panic_threshold = value.number() / 100.0,
    }
    SCALE_DOWN_DELAY {
        name: "scale-down-delay", file: "scale.scaleDownDelay", resource: "scaling.scaleDownDelay",
        annotation: "autoscaling.knative.dev/scale-down-delay", config: "scale-down-delay",
        help: "How long load must stay lower before pods are removed, the last one too",
        kind: Duration, default: Fixed("0s"),
        get: |spec| spec.scale.scale_down_delay.into(),
        set: |spec, value| spec.scale.scale_down_delay = value.duration(),
    }
    BURST_CAPACITY {
        name: "target-burst-capacity", file: "scale.targetBurstCapacity", resource: "scaling.targetBurstCapacity",
        annotation: "autoscaling.knative.dev/target-burst-capacity", config: "target-burst-capacity",
        help: "Spare capacity needed before requests bypass the activator's queue; 0 = any ready pod, -1 = never",
        kind: Number, range: -1.0..=UNBOUNDED, default: Fixed("211"),
        get: |spec| spec.scale.target_burst_capacity.into(),
        set: |spec, value| spec.scale.target_burst_capacity = value.number(),
    }
    SCALE_UP_RATE {
        name: "max-scale-up-rate", config: "max-scale-up-rate", heading: "",
        help: "Largest growth factor per decision",
        kind: Number, range: 1.0 + f64::EPSILON..=UNBOUNDED, default: Fixed("1000"),
        get: |spec| spec.scale.max_scale_up_rate.into(),
        set: |spec, value| spec.scale.max_scale_up_rate = value.number(),
    }
    SCALE_DOWN_RATE {
        name: "max-scale-down-rate", config: "max-scale-down-rate", heading: "",
        help: "Largest shrink factor per decision",
        kind: Number, range: 1.0 + f64::EPSILON..=UNBOUNDED, default: Fixed("2"),
        get: |spec| spec.scale.max_scale_down_rate.into(),
        set: |spec, value| spec.scale.max_scale_down_rate = value.number(),
    }
    SCALE_TO_ZERO {
        name: "enable-scale-to-zero", file: "scale.toZero", config: "enable-scale-to-zero", heading: "",
        help: "Whether the last pod may be removed",
        kind: Choice(&["false", "true"]), default: Fixed("true"),
        get: |spec| spec.bounds.scale_to_zero.into(),
        set: |spec, value| spec.bounds.scale_to_zero = value.is_true(),
    }
    GRACE {
        name: "grace", file: "scale.grace", resource: "scaling.grace", config: "scale-to-zero-grace-period",
        help: "Time for traffic to move to the activator before the last pod is removed",
        kind: Duration, default: Fixed("30s"), except: &[(Local, "0s"), (Simulator, "0s")],
        get: |spec| spec.bounds.grace.into(),
        set: |spec, value| spec.bounds.grace = value.duration(),
    }
    RETENTION {
        name: "retention", file: "scale.retention", resource: "scaling.retention",
        annotation: "autoscaling.knative.dev/scale-to-zero-pod-retention-period",
        config: "scale-to-zero-pod-retention-period",
        help: "Minimum time that the last pod stays after the load ends",
        kind: Duration, default: Fixed("0s"),
        get: |spec| spec.bounds.retention.into(),
        set: |spec, value| spec.bounds.retention = value.duration(),
    }
    DOZE {
        name: "doze", resource: "scaling.doze.for", annotation: "zeroscale.dev/doze",
        help: "How long the last pod then stays with its memory paged out, so that it responds at once; 0 = off",
        kind: Duration, default: Fixed("0s"),
        get: |spec| spec.doze.into(),
        set: |spec, value| spec.doze = value.duration(),
    }
    DOZE_WARM {
        name: "doze-warm", resource: "scaling.doze.warm", annotation: "zeroscale.dev/doze-warm",
        help: "Paths to GET once a dozing pod is paged out, so that it stays fast",
        kind: List { what: "PATH", split: split_paths }, is_per_app: true, decides: false,
        default: Derived("the readiness path", |_| Value::List(Vec::new())),
        get: |spec| Value::List(spec.doze_warm.clone()),
        set: |spec, value| spec.doze_warm = value.into_list(),
    }
    QUIET_AFTER {
        name: "quiet-after", resource: "scaling.quietAfter", annotation: "zeroscale.dev/quiet-after", decides: false,
        help: "Open WebSockets and streams stop keeping the service awake once none has moved data for this long; 0 = never",
        kind: Duration, default: Fixed("0s"), needs_requests: true,
        get: |spec| spec.quiet_after.into(),
        set: |spec, value| {
            spec.quiet_after = value.timeout();
            // Only an activator watches connections, so they must not bypass it.
            if spec.quiet_after.is_some() {
                spec.scale.target_burst_capacity = -1.0;
            }
        },
    }
    BUSY_CPU {
        name: "busy-cpu", annotation: "zeroscale.dev/busy-cpu", decides: false,
        help: "A local pod that uses more than this share of one core keeps the service awake; 0 = off",
        kind: Percent, range: 0.0..=100_000.0, except: &[(Local, "5")], needs_requests: true,
        get: |spec| spec.busy_cpu.into(),
        set: |spec, value| spec.busy_cpu = value.number(),
    }
    START_TIMEOUT {
        name: "start-timeout", file: "scale.startTimeout", resource: "timeouts.start", heading: "Pods",
        annotation: "serving.knative.dev/progress-deadline",
        help: "A pod that takes longer than this to become ready has failed",
        // In a cluster, a node may have to boot first.
        kind: Duration, range: ABOVE_ZERO..=ANY, default: Fixed("600s"), except: &[(Local, "60s")],
        get: |spec| spec.bounds.progress_deadline.into(),
        set: |spec, value| spec.bounds.progress_deadline = value.duration(),
    }
    STOP_TIMEOUT {
        name: "stop-timeout", resource: "timeouts.stop", compose: "stop_grace_period", heading: "Pods",
        decides: false, restarts_pods: true,
        help: "Time for the app to exit after its last request, before it is killed; unless it is set, a local process may take longer",
        kind: Duration, default: Fixed("30s"), except: &[(Local, "10s")],
        get: |spec| spec.stop_timeout.into(),
        set: |spec, value| spec.stop_timeout = value.duration(),
    }
    STOP_SIGNAL {
        name: "stop-signal", annotation: "zeroscale.dev/stop-signal", compose: "stop_signal", heading: "Pods",
        help: "Signal that asks the app to stop, such as INT or QUIT",
        kind: Text { what: "SIGNAL", parse: |text| Ok(text.parse::<StopSignal>()?.to_string()) },
        default: Fixed("TERM"), is_per_app: true, decides: false, restarts_pods: true,
        not_for_containers: "the engine stops a container",
        get: |spec| Value::Text(spec.stop_signal.to_string()),
        set: |spec, value| spec.stop_signal = value.as_text().parse().unwrap_or_default(),
    }
    HOLD_SLOT {
        name: "hold-slot", resource: "holdSlot", annotation: "zeroscale.dev/hold-slot", heading: "Requests",
        help: "Hide a client's disconnect from the app, and keep its slot until the response; writes = only for those, under a concurrency limit",
        kind: Choice(&["false", "true", "writes"]), default: Fixed("writes"), decides: false, restarts_pods: true,
        get: |spec| u32::from(spec.hold_slot as u8).into(),
        set: |spec, value| spec.hold_slot = [HoldSlot::Never, HoldSlot::Always, HoldSlot::Writes][value.number() as usize],
    }
    WAIT_LIMIT {
        name: "wait-limit", resource: "timeouts.wait", heading: "Requests",
        help: "Longest time that a request is held waiting for a pod",
        // With a snapshot file, the activator's own limit applies.
        kind: Duration, range: ABOVE_ZERO..=ANY, default: Fixed("300s"), except: &[(File, "0s")],
        get: |spec| spec.wait_limit.into(),
        set: |spec, value| spec.wait_limit = value.timeout(),
    }
    TIMEOUT {
        name: "timeout", file: "timeouts.total", resource: "timeouts.total", heading: "Requests",
        decides: false, restarts_pods: true,
        help: "Longest time for a whole request, counted from when it reaches a pod",
        kind: Duration, range: ABOVE_ZERO..=ANY,
        default: Derived("none", |_| Value::Number(0.0)), except: &[(File, "300s")],
        get: |spec| spec.request_timeout().into(),
        set: |spec, value| spec.timeouts.total = value.timeout().unwrap_or(NO_LIMIT),
    }
    RESPONSE_START_TIMEOUT {
        name: "response-start-timeout", file: "timeouts.responseStart", resource: "timeouts.responseStart",
        help: "Timeout for the first byte of a response; 0 = off",
        kind: Duration, default: Fixed("0s"), heading: "Requests", decides: false, restarts_pods: true,
        get: |spec| spec.timeouts.response_start.into(),
        set: |spec, value| spec.timeouts.response_start = value.timeout(),
    }
    IDLE_TIMEOUT {
        name: "idle-timeout", file: "timeouts.idle", resource: "timeouts.idle",
        help: "Timeout for a pause within a response; 0 = off",
        kind: Duration, default: Fixed("0s"), heading: "Requests", decides: false, restarts_pods: true,
        get: |spec| spec.timeouts.idle.into(),
        set: |spec, value| spec.timeouts.idle = value.timeout(),
    }
    PROGRESS_TIMEOUT {
        name: "progress-timeout", file: "timeouts.progress", resource: "timeouts.progress",
        annotation: "zeroscale.dev/progress-timeout", heading: "Requests", decides: false, restarts_pods: true,
        help: "Longest wait for the app while no data moves in either direction; not for upgraded connections; 0 = off",
        kind: Duration,
        default: Derived("off with a request timeout; else 300s, or a longer idle or response-start timeout", |spec| {
            let others = [spec.timeouts.response_start, spec.timeouts.idle];
            let longest = others.into_iter().flatten().fold(DEFAULT_REQUEST_TIMEOUT, Ord::max);
            spec.request_timeout().is_none().then_some(longest).into()
        }),
        get: |spec| spec.progress_timeout.into(),
        set: |spec, value| spec.progress_timeout = value.timeout(),
    }
    UPGRADE_TIMEOUT {
        name: "upgrade-timeout", file: "timeouts.upgrade", resource: "timeouts.upgrade",
        annotation: "zeroscale.dev/upgrade-timeout", heading: "Requests", decides: false, restarts_pods: true,
        help: "Longest life of a WebSocket or other upgraded connection; 0 = no limit",
        kind: Duration, default: Derived("the request timeout", |spec| spec.request_timeout().into()),
        get: |spec| spec.timeouts.upgrade.into(),
        set: |spec, value| spec.timeouts.upgrade = value.timeout(),
    }
}

/// Splits a list of paths at spaces and line ends, and at a comma that another path follows. The list may be in YAML's
/// brackets and quotes.
fn split_paths(text: &str) -> Vec<String> {
    let list = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    // A comma separates paths only before a slash, because a path may contain commas too.
    let list = list.replace(",/", " /").replace(",\"/", " /").replace(",'/", " /");
    let words = list.split_whitespace().map(|word| word.trim_end_matches(',').trim_matches(['"', '\'']));
    // A lone dash marks an item of a YAML list.
    words.filter(|word| !["", "-"].contains(word)).map(str::to_owned).collect()
}
