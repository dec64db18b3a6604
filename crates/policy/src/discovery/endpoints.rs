//! Interprets a revision's Endpoints: the private object lists its pods, and the public object
//! lists the activators in its request path.

use crate::discovery::backends::Destination;
use model::compat::Compat;
use model::moment::Moment;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// One subset of an Endpoints object: these addresses have these ports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subset {
    /// Ports of each address.
    pub ports: Vec<Port>,
    /// IP addresses that Kubernetes marks ready.
    pub ready: Vec<Arc<str>>,
    /// IP addresses that Kubernetes marks not ready.
    pub not_ready: Vec<Arc<str>>,
}

/// A named port of an Endpoints subset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Port {
    /// For a serving port, the revision's protocol: `http`, or `http2` for h2c.
    pub name: Arc<str>,
    pub number: u16,
}

impl Subset {
    /// Returns the number of the first port that is named `protocol`.
    fn port(&self, protocol: &str) -> Option<u16> {
        self.ports.iter().find(|port| &*port.name == protocol).map(|port| port.number)
    }
}

/// The pods of a revision, by their readiness in Kubernetes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listed {
    pub ready: BTreeSet<Destination>,
    pub not_ready: BTreeSet<Destination>,
}

impl Listed {
    /// Reads the subsets of the private Endpoints.
    pub fn new(subsets: &[Subset], protocol: &str) -> Listed {
        let mut listed = Listed::default();
        for subset in subsets {
            let Some(port) = subset.port(protocol) else { continue };
            listed.ready.extend(subset.ready.iter().map(|ip| destination(ip, port)));
            listed.not_ready.extend(subset.not_ready.iter().map(|ip| destination(ip, port)));
        }
        listed
    }

    /// Returns whether no pod is listed.
    pub fn is_empty(&self) -> bool {
        self.ready.is_empty() && self.not_ready.is_empty()
    }

    /// Returns all pods, ready or not.
    pub fn all(&self) -> BTreeSet<Destination> {
        self.ready.union(&self.not_ready).cloned().collect()
    }
}

/// Joins a host and a port, bracketing an IPv6 address.
pub fn destination(host: &str, port: u16) -> Destination {
    if host.contains([':', '%']) { format!("[{host}]:{port}").into() } else { format!("{host}:{port}").into() }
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
pub const LEFT_AFTER: Duration = Duration::from_secs(10);

/// Tracks this activator's position in a revision's path, from the public Endpoints.
///
/// The position determines which pods this activator sends requests to. A Knative activator that the Endpoints no
/// longer list keeps its old share of the pods forever. The default mode instead takes a small share of every pod after
/// [`LEFT_AFTER`].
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

    /// Applies a change to the public Endpoints. On the direct path they list pods instead of activators.
    pub fn observe(&mut self, subsets: &[Subset], protocol: &str, now: Moment) {
        let serving = subsets.iter().filter(|subset| subset.port(protocol).is_some());
        let addresses = serving.flat_map(|subset| &subset.ready).map(|ip| &**ip);
        self.listed(addresses, now);
    }

    /// Updates the position from the addresses of the activators that are now in the path.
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

    fn subset(name: &str, number: u16, ready: &[&str], not_ready: &[&str]) -> Subset {
        let texts = |list: &[&str]| list.iter().map(|&text| text.into()).collect();
        Subset { ports: vec![Port { name: name.into(), number }], ready: texts(ready), not_ready: texts(not_ready) }
    }

    fn seconds(s: i64) -> Moment {
        Moment::from_unix_millis(s * 1000)
    }

    fn place(activators: u32, index: u32) -> Place {
        Place { activators, index: Some(index), left: false }
    }

    #[test]
    fn pods_are_read_from_the_subsets_that_speak_the_protocol() {
        let mut twice = subset("http", 8012, &["fd00::1"], &["10.0.0.2"]);
        twice.ports.push(Port { name: "http".into(), number: 9 });
        let listed = Listed::new(&[twice, subset("https", 8112, &["10.0.0.7"], &[])], "http");
        assert_eq!(listed.ready, BTreeSet::from(["[fd00::1]:8012".into()]));
        assert_eq!(listed.not_ready, BTreeSet::from(["10.0.0.2:8012".into()]));
        assert_eq!(listed.all().len(), 2);
        assert!(Listed::new(&[subset("http", 8012, &["10.0.0.1"], &[])], "http2").is_empty());
    }

    #[test]
    fn the_position_follows_the_text_order_of_addresses() {
        let mut seat = Seat::new("10.1.0.9".into(), Compat::Better);
        assert_eq!(seat.place(seconds(0)), Place::default());
        let of = |ready: &[&str]| [subset("http2", 8013, ready, &[]), subset("http2", 8013, ready, &[])];
        seat.observe(&of(&["10.1.0.9", "10.1.0.10", "10.1.0.2"]), "http2", seconds(0));
        assert_eq!(seat.place(seconds(0)), place(3, 2), "each address counts once");
        seat.observe(&of(&["10.1.0.9"]), "http", seconds(0));
        assert_eq!(seat.place(seconds(0)), place(3, 2), "another protocol is ignored");
    }

    #[test]
    fn an_unlisted_activator_keeps_its_position_briefly_or_in_strict_mode_forever() {
        for (compat, left) in [(Compat::Strict, false), (Compat::Better, true)] {
            let mut seat = Seat::new("b".into(), compat);
            let both = [subset("http", 8012, &["a", "b"], &[])];
            let pods = [subset("http", 8012, &["c"], &["b"])];
            seat.observe(&pods, "http", seconds(0));
            assert_eq!((seat.place(seconds(100)), seat.leaves_at()), (Place::default(), None), "it never had one");
            seat.observe(&both, "http", seconds(100));
            seat.observe(&pods, "http", seconds(200));
            seat.observe(&pods, "http", seconds(205));
            assert_eq!(seat.place(seconds(209)), place(2, 1));
            assert_eq!(seat.leaves_at(), left.then(|| seconds(210)));
            let after = if left { Place { activators: 2, index: None, left } } else { place(2, 1) };
            assert_eq!(seat.place(seconds(210)), after);
            seat.observe(&both, "http", seconds(300));
            assert_eq!((seat.place(seconds(400)), seat.leaves_at()), (place(2, 1), None), "it is back");
        }
    }
}
