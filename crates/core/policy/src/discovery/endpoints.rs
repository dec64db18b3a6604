//! Interprets a revision's Endpoints: the private object lists its pods, and the public object
//! lists the activators in its request path.

use crate::discovery::backends::Destination;
use model::compat::Compat;
use model::moment::Moment;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The pods of a revision, by their readiness in Kubernetes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listed {
    pub ready: BTreeSet<Destination>,
    pub not_ready: BTreeSet<Destination>,
}

impl Listed {
    /// Returns whether no pod is listed.
    pub(crate) fn is_empty(&self) -> bool {
        self.ready.is_empty() && self.not_ready.is_empty()
    }

    /// Returns all pods, ready or not.
    pub(crate) fn all(&self) -> BTreeSet<Destination> {
        self.ready.union(&self.not_ready).cloned().collect()
    }
}

/// An activator's position among those in a revision's request path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Place {
    /// The number of activators in the path; 0 = not known yet.
    pub activators: u32,
    /// This activator's index, with addresses sorted as text; `None` if unknown.
    pub index: Option<u32>,
    /// Whether this activator has left the path, and serves only late requests.
    pub left: bool,
}

/// How long an activator keeps its position after its address is unlisted. By then the other activators have their
/// new shares of the pods, and most requests in transit have arrived.
pub(crate) const LEFT_AFTER: Duration = Duration::from_secs(10);

/// Tracks this activator's position in a revision's path, from the public Endpoints.
///
/// The position determines which pods this activator sends requests to. A Knative activator that the Endpoints no
/// longer list keeps its old share of the pods forever. The default mode instead takes a small share of every pod after
/// `LEFT_AFTER`.
#[derive(Clone, Debug)]
pub struct Seat {
    /// This activator's IP address.
    address: Arc<str>,
    compat: Compat,
    place: Place,
    /// When this activator's address was unlisted.
    unlisted_since: Option<Moment>,
}

impl Seat {
    /// Starts tracking the activator with this IP address, at an unknown position.
    pub fn new(address: Arc<str>, compat: Compat) -> Seat {
        Seat { address, compat, place: Place::default(), unlisted_since: None }
    }

    /// Updates the position from the ready addresses of the public Endpoints. On the direct path those are pods.
    pub fn listed<'a>(&mut self, addresses: impl IntoIterator<Item = &'a str>, now: Moment) {
        let addresses: BTreeSet<&str> = addresses.into_iter().collect();
        if let Some(index) = addresses.iter().position(|&address| address == &*self.address) {
            let activators = u32::try_from(addresses.len()).unwrap_or(u32::MAX);
            let index = u32::try_from(index).unwrap_or(u32::MAX);
            self.place = Place { activators, index: Some(index), left: false };
            self.unlisted_since = None;
        } else if self.place.index.is_some() {
            self.unlisted_since.get_or_insert(now);
        }
    }

    /// Returns the current position.
    pub fn place(&self, now: Moment) -> Place {
        let has_left = self.leaves_at().is_some_and(|at| now >= at);
        if has_left { Place { index: None, left: true, ..self.place } } else { self.place }
    }

    /// Returns when this activator gives up its position. That is `None` while it is listed, and in strict mode.
    pub fn leaves_at(&self) -> Option<Moment> {
        match self.compat {
            Compat::Strict => None,
            Compat::Better => Some(self.unlisted_since? + LEFT_AFTER),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(s: i64) -> Moment {
        Moment::from_unix_millis(s * 1000)
    }

    fn place(activators: u32, index: u32) -> Place {
        Place { activators, index: Some(index), left: false }
    }

    #[test]
    fn the_position_follows_the_text_order_of_addresses() {
        let mut seat = Seat::new("10.1.0.9".into(), Compat::Better);
        assert_eq!(seat.place(seconds(0)), Place::default());
        seat.listed(["10.1.0.9", "10.1.0.10", "10.1.0.2", "10.1.0.9"], seconds(0));
        assert_eq!(seat.place(seconds(0)), place(3, 2), "each address counts once");
    }

    #[test]
    fn an_unlisted_activator_keeps_its_position_briefly_or_in_strict_mode_forever() {
        for (compat, left) in [(Compat::Strict, false), (Compat::Better, true)] {
            let mut seat = Seat::new("b".into(), compat);
            let both = ["a", "b"];
            let pods = ["c"];
            seat.listed(pods, seconds(0));
            assert_eq!((seat.place(seconds(100)), seat.leaves_at()), (Place::default(), None), "it never had one");
            seat.listed(both, seconds(100));
            seat.listed(pods, seconds(200));
            seat.listed(pods, seconds(205));
            assert_eq!(seat.place(seconds(209)), place(2, 1));
            assert_eq!(seat.leaves_at(), left.then(|| seconds(210)));
            let after = if left { Place { activators: 2, index: None, left } } else { place(2, 1) };
            assert_eq!(seat.place(seconds(210)), after);
            seat.listed(both, seconds(300));
            assert_eq!((seat.place(seconds(400)), seat.leaves_at()), (place(2, 1), None), "it is back");
        }
    }
}
