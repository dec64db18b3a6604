//! Keeps a service for a while after its container was removed. An updater removes a container before it creates
//! the new one, and requests must be held meanwhile.

use super::container::Container;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

pub(super) const LINGER_TIME: Duration = Duration::from_secs(30);

/// The last container of each project and service, and when it was last listed.
#[derive(Default)]
pub(super) struct Lingering(BTreeMap<(String, String), (Arc<Container>, Instant)>);

impl Lingering {
    /// Returns the containers that are `present`, and those of the services that have just lost theirs.
    pub(super) fn add_to(&mut self, mut present: Vec<Arc<Container>>, now: Instant) -> Vec<Arc<Container>> {
        for container in &present {
            self.0.insert((container.project.clone(), container.service.clone()), (container.clone(), now));
        }
        self.0.retain(|_, (old, at)| {
            *at == now || now < *at + LINGER_TIME && !present.iter().any(|other| has_taken_over(other, old))
        });
        present.extend(self.0.values().filter(|(_, at)| *at < now).map(|(container, _)| container.clone()));
        present.sort_by(|a, b| (&a.project, &a.service, &a.number).cmp(&(&b.project, &b.service, &b.number)));
        present
    }
}

/// A renamed service has the addresses of the old one, which would be a conflict.
fn has_taken_over(new: &Container, old: &Container) -> bool {
    ["zeroscale.dev/hosts", "zeroscale.dev/port"]
        .into_iter()
        .any(|key| old.labels.contains_key(key) && old.labels.get(key) == new.labels.get(key))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn container(service: &str, host: &str) -> Arc<Container> {
        let labels = [("zeroscale.dev/hosts".to_owned(), host.to_owned())].into();
        Arc::new(Container { service: service.to_owned(), labels, ..Container::default() })
    }

    #[test]
    fn a_removed_service_stays_until_its_time_is_up_or_another_has_its_hosts() {
        let began = Instant::now();
        let mut lingering = Lingering::default();
        let mut services = |present: &[(&str, &str)], seconds| {
            let present = present.iter().map(|(service, host)| container(service, host)).collect();
            let all = lingering.add_to(present, began + Duration::from_secs(seconds));
            Vec::from_iter(all.iter().map(|container| container.service.clone())).join(" ")
        };
        assert_eq!(services(&[("a", "a.example"), ("b", "b.example")], 0), "a b");
        assert_eq!(services(&[], 10), "a b");
        assert_eq!(services(&[("c", "b.example")], 29), "a c");
        assert_eq!(services(&[("c", "b.example")], 30), "c");
    }
}
