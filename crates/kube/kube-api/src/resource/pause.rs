//! Whether a ScaledService is paused, by its own fields or by KEDA's annotations.

use super::condition::Reason;
use super::spec::{REPLICAS_MAX, Spec};
use super::{Invalid, Labels};

const KEDA_PAUSED: &str = "autoscaling.keda.sh/paused";
const KEDA_PAUSED_REPLICAS: &str = "autoscaling.keda.sh/paused-replicas";

/// Load does not change the replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// They stay as they are, and may be changed by hand.
    Current,
    At(u32),
}

impl Spec {
    /// Returns the keys of KEDA's annotations that ask for something else than [`Spec::pause`] carries out.
    pub fn ignored_annotations(annotations: &Labels) -> Vec<String> {
        let in_force = annotations.iter().filter(|(_, value)| !value.eq_ignore_ascii_case("false"));
        let of_keda = in_force.map(|(key, _)| key).filter(|key| key.starts_with("autoscaling.keda.sh/"));
        of_keda.filter(|key| ![KEDA_PAUSED, KEDA_PAUSED_REPLICAS].contains(&key.as_str())).cloned().collect()
    }

    /// The fields, or else KEDA's annotations.
    pub fn pause(&self, annotations: &Labels) -> Result<Option<Pause>, Invalid> {
        let invalid =
            |key, problem: &str| Invalid::new(Reason::InvalidSpec, format!("metadata.annotations[{key}]"), problem);
        let replicas = annotations.get(KEDA_PAUSED_REPLICAS).map(|text| {
            let number = text.trim().parse().ok().filter(|number| *number <= REPLICAS_MAX);
            number.ok_or_else(|| invalid(KEDA_PAUSED_REPLICAS, &format!("must be a number from 0 to {REPLICAS_MAX}")))
        });
        if let Some(replicas) = self.paused_replicas.map(Ok).or(replicas) {
            return Ok(Some(Pause::At(replicas?)));
        }
        // The spellings of Go's `ParseBool`, which KEDA uses.
        match annotations.get(KEDA_PAUSED).map(|text| text.trim().to_ascii_lowercase()).as_deref() {
            _ if self.paused == Some(true) => Ok(Some(Pause::Current)),
            Some("true" | "t" | "1") => Ok(Some(Pause::Current)),
            Some("false" | "f" | "0") | None => Ok(None),
            Some(_) => Err(invalid(KEDA_PAUSED, "must be true or false")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn fields_and_kedas_annotations_pause() {
        let current = Ok(Some(Pause::Current));
        let at = |replicas| Ok(Some(Pause::At(replicas)));
        for (mut spec, annotations, expected) in [
            (json!({}), json!({KEDA_PAUSED: "false"}), Ok(None)),
            (json!({"paused": true}), json!({KEDA_PAUSED: "false"}), current),
            (json!({"paused": false}), json!({KEDA_PAUSED: "True"}), current),
            (json!({}), json!({KEDA_PAUSED: "true", KEDA_PAUSED_REPLICAS: " 2"}), at(2)),
            (json!({"pausedReplicas": 0}), json!({KEDA_PAUSED_REPLICAS: "2"}), at(0)),
            (json!({}), json!({KEDA_PAUSED: "yes"}), Err(KEDA_PAUSED)),
            (json!({}), json!({KEDA_PAUSED_REPLICAS: "-1"}), Err(KEDA_PAUSED_REPLICAS)),
        ] {
            spec["scaleTargetRef"] = json!({"name": "web"});
            let pause = from_value::<Spec>(spec).unwrap().pause(&from_value(annotations).unwrap());
            assert_eq!(
                pause.map_err(|invalid| invalid.field),
                expected.map_err(|key| format!("metadata.annotations[{key}]"))
            );
        }
    }
}
