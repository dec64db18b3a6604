//! PodDisruptionBudgets that a scaled-in workload would exhaust. No I/O.

use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::core::{Selector, SelectorExt};
use kube_api::cache::{Entry, Key};
use kube_api::name::Name;
use kube_api::resource::Labels;

#[derive(Debug, PartialEq)]
pub struct BudgetInfo {
    pub(crate) name: Name,
    /// `None` selects no pod.
    selector: Option<Selector>,
    /// A budget with `maxUnavailable` allows an eviction at any scale, or at none.
    min_available: Option<IntOrString>,
}

impl Entry for BudgetInfo {
    type Object = PodDisruptionBudget;
    const OPTIONAL: bool = true;

    fn new(name: Name, budget: PodDisruptionBudget, _: Option<&BudgetInfo>) -> BudgetInfo {
        let spec = budget.spec.unwrap_or_default();
        let selector = spec.selector.and_then(|selector| selector.try_into().ok());
        BudgetInfo { name, selector, min_available: spec.min_available }
    }

    fn keys(&self) -> Vec<Key> {
        vec![Key::namespace(&self.name.namespace)]
    }
}

impl BudgetInfo {
    pub(crate) fn selects(&self, labels: &Labels) -> bool {
        self.selector.as_ref().is_some_and(|selector| selector.matches(labels))
    }

    /// Whether none of so many ready pods can be evicted.
    pub(crate) fn pins(&self, pods: i64) -> bool {
        match &self.min_available {
            Some(IntOrString::Int(needed)) => i64::from(*needed) >= pods,
            // Kubernetes rounds a percentage up.
            Some(IntOrString::String(text)) => {
                text.trim_end_matches('%').parse::<u8>().is_ok_and(|share| i64::from(share) * pods > (pods - 1) * 100)
            }
            None => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn a_budget_pins_the_pods_that_it_needs() {
        for (spec, pinned) in [
            (json!({"minAvailable": 0}), 0),
            (json!({"minAvailable": 2}), 2),
            (json!({"minAvailable": "0%"}), 0),
            (json!({"minAvailable": "50%"}), 1),
            (json!({"minAvailable": "67%"}), 3),
            (json!({"maxUnavailable": 1}), 0),
        ] {
            let budget = BudgetInfo::new(Name::new("shop", "web"), from_value(json!({"spec": spec})).unwrap(), None);
            assert_eq!((1..10).filter(|pods| budget.pins(*pods)).count(), pinned, "{spec}");
        }
    }
}
