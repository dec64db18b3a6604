//! Names of annotations.

use super::Annotations;

/// An annotation's name, with its legacy spelling if it has one.
#[derive(Clone, Copy, Debug)]
pub struct Key {
    /// The current spelling.
    pub name: &'static str,
    /// The legacy spelling, read if the current one is absent.
    pub old: Option<&'static str>,
}

impl Key {
    /// The spelling in use and its value. The current spelling wins even if its value is invalid.
    pub fn find<'a>(&self, annotations: &'a Annotations) -> Option<(&'static str, &'a str)> {
        let find = |name: &'static str| annotations.get(name).map(|value| (name, value.as_str()));
        find(self.name).or_else(|| find(self.old?))
    }
}

macro_rules! keys {
    ($($(#[$doc:meta])* $constant:ident = $name:literal $(, $old:literal)?;)*) => {
        $($(#[$doc])* pub const $constant: Key = Key {
            name: concat!("autoscaling.knative.dev/", $name),
            old: keys!(@old $($old)?),
        };)*

        /// All keys except `PROGRESS_DEADLINE`.
        pub const ALL: &[Key] = &[$($constant),*];
    };
    (@old) => { None };
    (@old $old:literal) => { Some(concat!("autoscaling.knative.dev/", $old)) };
}

keys! {
    CLASS = "class";
    METRIC = "metric";
    /// How a window's seconds are weighted.
    ALGORITHM = "metric-aggregation-algorithm", "metricAggregationAlgorithm";
    /// Lower bound, in pods.
    MIN_SCALE = "min-scale", "minScale";
    /// Upper bound, in pods.
    MAX_SCALE = "max-scale", "maxScale";
    /// The pods that a new revision must reach once.
    INITIAL_SCALE = "initial-scale", "initialScale";
    /// The minimum pod count when waking from zero.
    ACTIVATION_SCALE = "activation-scale";
    /// Load that one pod can carry.
    TARGET = "target";
    /// The percentage of the target to aim for.
    TARGET_UTILIZATION = "target-utilization-percentage", "targetUtilizationPercentage";
    /// Spare load before the activator leaves the path.
    TARGET_BURST_CAPACITY = "target-burst-capacity", "targetBurstCapacity";
    WINDOW = "window";
    /// The panic window, as a percentage of the stable window.
    PANIC_WINDOW = "panic-window-percentage", "panicWindowPercentage";
    /// The load that triggers panic mode, as a percentage of the ready pods' target.
    PANIC_THRESHOLD = "panic-threshold-percentage", "panicThresholdPercentage";
    /// Shortest life of the last pod after the load has ended.
    RETENTION = "scale-to-zero-pod-retention-period", "scaleToZeroPodRetentionPeriod";
    /// How long a lower load must last before pods are removed.
    SCALE_DOWN_DELAY = "scale-down-delay", "scaleDownDelay";
}

/// How long a start may take.
pub(crate) const PROGRESS_DEADLINE: Key = Key { name: "serving.knative.dev/progress-deadline", old: None };

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_is_documented() {
        let text = include_str!("../../../../../docs/moving/knative.md");
        for key in ALL {
            let name = key.name.rsplit('/').next().unwrap();
            assert!(text.contains(&format!("`{name}`")), "{name} is not in docs/moving/knative.md");
        }
        assert!(text.contains(&format!("`{}`", PROGRESS_DEADLINE.name)));
        // The page lists the keys that have no legacy spelling.
        let without: Vec<&str> = ALL.iter().filter(|key| key.old.is_none()).map(|key| &key.name[24..]).collect();
        assert_eq!(without, ["class", "metric", "activation-scale", "target", "window"]);
    }

    #[test]
    fn the_current_spelling_wins_whatever_its_value() {
        let both = [("autoscaling.knative.dev/min-scale", "x"), ("autoscaling.knative.dev/minScale", "2")];
        let mut annotations: Annotations = both.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect();
        assert_eq!(MIN_SCALE.find(&annotations), Some((MIN_SCALE.name, "x")));
        annotations.remove(MIN_SCALE.name);
        assert_eq!(MIN_SCALE.find(&annotations), Some(("autoscaling.knative.dev/minScale", "2")));
        assert_eq!(WINDOW.find(&annotations), None);
    }
}
