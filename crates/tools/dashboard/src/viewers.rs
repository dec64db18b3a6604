//! Counts the open pages. Each names itself in its requests, and a page that stops asking loses its place.

use std::collections::BTreeMap;

pub(crate) const VIEWERS_MAX: usize = 32;
/// How long a page counts after its last request.
pub(crate) const LEASE_SECONDS: u64 = 5;

/// By viewer: the time of its last request, and the name of the service that it shows.
#[derive(Default)]
pub(crate) struct Viewers(BTreeMap<String, (f64, Option<String>)>);

impl Viewers {
    /// False if the viewer is new and there is no room.
    pub(crate) fn admit(&mut self, viewer: &str, service: Option<String>, now: f64) -> bool {
        self.0.retain(|_, (seen, _)| now - *seen < LEASE_SECONDS as f64);
        let has_room = self.0.len() < VIEWERS_MAX || self.0.contains_key(viewer);
        if has_room {
            self.0.insert(viewer.to_owned(), (now, service));
        }
        has_room
    }

    pub(crate) fn services(&self) -> impl Iterator<Item = &str> {
        self.0.values().filter_map(|(_, service)| service.as_deref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn viewers_keep_their_places_until_they_stop_asking() {
        let mut viewers = Viewers::default();
        assert!((0..VIEWERS_MAX).all(|viewer| viewers.admit(&viewer.to_string(), None, 0.0)));
        assert!(!viewers.admit("late", None, 4.0));
        assert!(viewers.admit("7", Some("shop".to_owned()), 4.0));
        assert!(viewers.admit("late", None, 5.0));
        assert_eq!((viewers.0.len(), viewers.services().collect()), (2, vec!["shop"]));
    }
}
