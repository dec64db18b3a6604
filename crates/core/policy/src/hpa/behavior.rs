//! The `behavior` block of `autoscaling/v2`, with its defaults and limits.

use std::time::Duration;

/// The longest stabilisation window that the Kubernetes API accepts.
const WINDOW_MAX: Duration = Duration::from_secs(3600);
/// The longest policy period that the Kubernetes API accepts.
const PERIOD_MAX: Duration = Duration::from_secs(1800);

// Kubernetes' default policies.
const DEFAULT_PERIOD: Duration = Duration::from_secs(15);

const ALL_PODS: Policy = Policy { kind: PolicyKind::Percent, value: 100, period: DEFAULT_PERIOD };
const FOUR_PODS: Policy = Policy { kind: PolicyKind::Pods, value: 4, period: DEFAULT_PERIOD };

/// How fast the pod count may change, as the user wrote it. The default is `behavior: {}`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Behavior {
    pub scale_up: Rules,
    pub scale_down: Rules,
}

/// The rules for one direction.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Rules {
    /// `stabilizationWindowSeconds`. The default is 0 for scaling up, and the controller's setting for scaling down.
    pub stabilization_window: Option<Duration>,
    /// `selectPolicy`.
    pub select: Select,
    /// `policies`. If the list is empty, the default policies for the direction apply.
    pub policies: Vec<Policy>,
    /// `tolerance`. The default is the controller's setting.
    pub tolerance: Option<f64>,
}

/// Which of several policies applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Select {
    /// The policy that allows the largest change.
    #[default]
    Max,
    /// The policy that allows the smallest change.
    Min,
    /// No change in this direction.
    Disabled,
}

/// A limit on how much the pod count may change within a period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    /// The unit of `value`.
    pub kind: PolicyKind,
    /// The size of the change.
    pub value: i32,
    /// `periodSeconds`.
    pub period: Duration,
}

/// The unit of a [`Policy`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PolicyKind {
    Pods,
    /// Percent of the pods at the start of the period.
    Percent,
}

impl Select {
    /// Returns the name in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Select::Max => "Max",
            Select::Min => "Min",
            Select::Disabled => "Disabled",
        }
    }

    pub fn parse(name: &str) -> Option<Select> {
        [Select::Max, Select::Min, Select::Disabled].into_iter().find(|select| select.as_str() == name)
    }
}

impl PolicyKind {
    /// Returns the name in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            PolicyKind::Pods => "Pods",
            PolicyKind::Percent => "Percent",
        }
    }

    pub fn parse(name: &str) -> Option<PolicyKind> {
        [PolicyKind::Pods, PolicyKind::Percent].into_iter().find(|kind| kind.as_str() == name)
    }
}

impl Behavior {
    /// Returns the scale-up policies. The defaults allow 4 pods or 100 % in 15 s.
    pub fn up_policies(&self) -> &[Policy] {
        if self.scale_up.policies.is_empty() { &[FOUR_PODS, ALL_PODS] } else { &self.scale_up.policies }
    }

    /// Returns the scale-down policies. The default allows 100 % in 15 s.
    pub fn down_policies(&self) -> &[Policy] {
        if self.scale_down.policies.is_empty() { &[ALL_PODS] } else { &self.scale_down.policies }
    }

    /// Returns the stabilisation window for scaling up.
    pub fn up_window(&self) -> Duration {
        self.scale_up.stabilization_window.unwrap_or_default()
    }

    /// Checks the limits of the Kubernetes API.
    ///
    /// # Errors
    /// A message that starts with the field's path below `behavior`.
    pub fn validate(&self) -> Result<(), String> {
        self.scale_up.validate().map_err(|error| format!("scaleUp.{error}"))?;
        self.scale_down.validate().map_err(|error| format!("scaleDown.{error}"))
    }
}

impl Rules {
    fn validate(&self) -> Result<(), String> {
        if self.stabilization_window.is_some_and(|window| window > WINDOW_MAX) {
            return Err(format!("stabilizationWindowSeconds: must be at most {}", WINDOW_MAX.as_secs()));
        }
        if self.tolerance.is_some_and(|tolerance| !tolerance.is_finite() || tolerance < 0.0) {
            return Err("tolerance: must be a number that is not negative".to_owned());
        }
        for (index, policy) in self.policies.iter().enumerate() {
            if policy.value < 1 {
                return Err(format!("policies[{index}].value: must be at least 1"));
            }
            if !(Duration::from_secs(1)..=PERIOD_MAX).contains(&policy.period) {
                return Err(format!("policies[{index}].periodSeconds: must be from 1 to {}", PERIOD_MAX.as_secs()));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_field_is_named() {
        let error = |scale_down| Behavior { scale_down, ..Behavior::default() }.validate().unwrap_err();
        let policy = |value, period| Rules {
            policies: vec![ALL_PODS, Policy { value, period, ..ALL_PODS }],
            ..Rules::default()
        };
        assert!(error(policy(0, DEFAULT_PERIOD)).starts_with("scaleDown.policies[1].value:"));
        assert!(error(policy(1, Duration::ZERO)).starts_with("scaleDown.policies[1].periodSeconds:"));
        assert!(error(Rules { tolerance: Some(f64::NAN), ..Rules::default() }).starts_with("scaleDown.tolerance:"));
        let long = Rules { stabilization_window: Some(WINDOW_MAX * 2), ..Rules::default() };
        assert!(error(long).starts_with("scaleDown.stabilizationWindowSeconds:"));
        assert_eq!(Behavior::default().validate(), Ok(()));
    }
}
