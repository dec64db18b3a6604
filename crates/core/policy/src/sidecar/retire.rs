//! Decides which direct connections an overfull pod *retires*, so that their clients reconnect elsewhere.
//!
//! A Service chooses an endpoint for each connection, so a client that keeps its connections never reaches a new pod.
//! After each second in which the pod was overfull, the sidecar may move the surplus away, and no more.

/// The share of a second for which the pod must have been above its capacity.
const OVERFULL_SHARE_MIN: f64 = 0.9;
/// The other pods have room if this pod's load exceeds the mean by this factor.
const IMBALANCE_MIN: f64 = 1.25;
/// The most connections that one pod retires in a second.
const PER_SECOND_MAX: u32 = 256;

/// One second at a pod. Loads are concurrent requests, including queued ones.
#[derive(Clone, Copy, Debug, Default)]
pub struct Second {
    pub load: f64,
    pub capacity: u32,
    /// The share of the second for which the load exceeded the capacity.
    pub overfull_share: f64,
    /// The load of the average ready pod. It takes two seconds to arrive.
    pub mean_load: f64,
    /// This pod's load at that time. A load that has just risen at all pods would otherwise seem uneven.
    pub load_at_mean: f64,
    /// Whether new connections reach an activator, which balances each request.
    pub through_activator: bool,
}

/// A direct connection on which a response is about to begin.
#[derive(Clone, Copy, Debug)]
pub enum Connection {
    Http1,
    Http2 { requests: u32 },
}

/// What a pod may still retire in the current second.
#[derive(Clone, Copy, Debug, Default)]
pub struct Allowance {
    requests: u32,
    others_have_room: bool,
    through_activator: bool,
}

impl Allowance {
    pub fn after(second: &Second) -> Allowance {
        if second.overfull_share < OVERFULL_SHARE_MIN {
            return Allowance::default();
        }
        let capacity = f64::from(second.capacity);
        let fair_load = second.mean_load * IMBALANCE_MIN;
        let lasting_load = second.load.min(second.load_at_mean);
        let others_have_room = lasting_load > fair_load;
        let others_have_slots = second.mean_load < capacity && capacity < lasting_load;
        // An activator finds any free slot. Without one, a client lands at a random pod, and needs a clear imbalance.
        let kept = match second.through_activator {
            true if others_have_room || others_have_slots => capacity,
            false if others_have_room => capacity.max(fair_load),
            _ => second.load,
        };
        Allowance {
            // The cast maps a negative surplus to 0.
            requests: ((second.load - kept).ceil() as u32).min(PER_SECOND_MAX),
            others_have_room,
            through_activator: second.through_activator,
        }
    }

    pub fn is_spent(&self) -> bool {
        self.requests == 0
    }

    /// Returns whether to retire the connection, and if so counts it. The pod has `in_flight` requests now.
    pub fn take(&mut self, connection: Connection, in_flight: u32) -> bool {
        let (requests, gains) = match connection {
            Connection::Http1 => (1, true),
            // A GOAWAY costs some clients their open requests, so it needs a clear gain. A connection that carries
            // most of the load would only fill the next pod.
            Connection::Http2 { requests } => {
                let spreads = self.through_activator || requests <= in_flight / 2;
                (requests.max(1), self.others_have_room && spreads)
            }
        };
        if self.is_spent() || !gains {
            return false;
        }
        self.requests = self.requests.saturating_sub(requests);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_surplus_moves_and_only_where_that_gains_something() {
        let hot = Second {
            load: 200.0,
            capacity: 80,
            overfull_share: 1.0,
            mean_load: 50.0,
            load_at_mean: 200.0,
            through_activator: true,
        };
        let direct = Second { through_activator: false, ..hot };
        // The retired connections: of HTTP/1, of HTTP/2 with 50 requests each, and of HTTP/2 with all 200.
        for (case, second, expected) in [
            ("to the activator", hot, [120, 3, 1]),
            ("to other pods", direct, [120, 3, 0]),
            ("a peak", Second { overfull_share: 0.8, ..hot }, [0, 0, 0]),
            ("all are full", Second { mean_load: 190.0, ..hot }, [0, 0, 0]),
            ("others have some slots", Second { load: 90.0, load_at_mean: 90.0, mean_load: 75.0, ..hot }, [10, 0, 0]),
            ("a rise at all pods", Second { load_at_mean: 50.0, ..hot }, [0, 0, 0]),
            ("all are full, without an activator", Second { mean_load: 190.0, ..direct }, [0, 0, 0]),
            ("a rise that the mean lacks", Second { load_at_mean: 50.0, ..direct }, [0, 0, 0]),
            ("down to a fair load", Second { mean_load: 120.0, ..direct }, [50, 1, 0]),
            ("a load that has evened out", Second { mean_load: 190.0, load_at_mean: 400.0, ..hot }, [0, 0, 0]),
            ("a flood", Second { load: 9000.0, ..hot }, [256, 6, 2]),
        ] {
            let kinds = [Connection::Http1, Connection::Http2 { requests: 50 }, Connection::Http2 { requests: 200 }];
            let retired = kinds.map(|connection| {
                let mut allowance = Allowance::after(&second);
                let mut count = 0;
                for _ in 0..1000 {
                    if allowance.take(connection, 200) {
                        count += 1;
                    }
                }
                count
            });
            assert_eq!(retired, expected, "{case}");
        }
    }
}
