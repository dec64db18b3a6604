//! A revision's pods: those that get requests, and removed ones that still serve some.

use crate::revision::condition::Condition;
use crate::revision::retirement::Retirement;
use http::HeaderMap;
use http_proxy::admission::limiter::Limiter;
use http_proxy::message::secret::{SECRET, Secret};
use http_proxy::server::abandoned::Abandoned;
use model::world::PodName;
use parking_lot::RwLock;
use pingora_ketama::{Bucket, Continuum};
use policy::admission::admit::PodKey;
use policy::admission::eject::{self, FailureKind};
use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// A pod, or all pods behind one address.
pub(crate) struct Pod {
    pub(crate) name: PodName,
    pub(crate) address: SocketAddr,
    /// The address as a `Host` value.
    pub(crate) host: Box<str>,
    pub(crate) condition: Condition,
    /// What its sidecar demands with internal headers.
    pub(crate) secret: Option<Secret>,
    /// Those of its abandoned requests that no sidecar holds.
    pub(crate) abandoned: Abandoned,
}

type Identity = (PodName, SocketAddr, Option<Secret>);

impl Pod {
    pub(crate) fn new(name: PodName, address: SocketAddr, condition: Condition) -> Arc<Pod> {
        Pod::with_secret(name, address, condition, None)
    }

    pub(crate) fn with_secret(
        name: PodName,
        address: SocketAddr,
        condition: Condition,
        secret: Option<Secret>,
    ) -> Arc<Pod> {
        Arc::new(Pod {
            name,
            address,
            host: address.to_string().into(),
            condition,
            secret,
            abandoned: Abandoned::default(),
        })
    }

    /// Another port of the same pod, which leads past its sidecar.
    pub(crate) fn app_at(&self, port: u16) -> Arc<Pod> {
        let address = SocketAddr::new(self.address.ip(), port);
        Arc::new(Pod {
            name: self.name.clone(),
            address,
            host: address.to_string().into(),
            condition: Condition::with_sidecar(false),
            secret: None,
            abandoned: self.abandoned.clone(),
        })
    }

    /// A StatefulSet's new pod may have the name and the address of the old one.
    fn identity(&self) -> Identity {
        (self.name.clone(), self.address, self.secret.clone())
    }

    /// Adds the secret to a request for its sidecar.
    pub(crate) fn authorize(&self, fields: &mut HeaderMap) {
        if let Some(secret) = &self.secret {
            fields.insert(SECRET, secret.value().clone());
        }
    }
}

/// A pod that gets no requests until it passes a probe.
pub(crate) struct Ejected {
    pub(crate) key: PodKey,
    pub(crate) pod: Arc<Pod>,
    /// The pause before the first probe.
    pub(crate) rest: Duration,
    /// Set if too many pods are out already: it is restored after this long anyway.
    pub(crate) longest: Option<Duration>,
}

pub(crate) struct Pods {
    limiter: Limiter,
    /// The revision's number, which makes pod keys unique in the process.
    number: u64,
    retirement: Arc<Retirement>,
    state: RwLock<State>,
}

#[derive(Default)]
struct State {
    /// Sorted by key.
    chosen: Vec<Chosen>,
    /// Removed pods that may still serve requests.
    departed: BTreeMap<PodKey, Arc<Pod>>,
    /// The chosen ones, in the order in which they are chosen from.
    order: Vec<PodKey>,
    /// The concurrency limit of each pod.
    limit: Option<u32>,
    /// The revision is retired, and takes no more pods.
    retired: bool,
    /// The hash ring of `chosen`, built when affinity first needs it.
    ring: OnceLock<Box<Continuum>>,
}

/// A pod that may be chosen.
struct Chosen {
    key: PodKey,
    pod: Arc<Pod>,
    /// A task probes it until it can be restored.
    ejected: bool,
    /// A task polls it for a free slot.
    watched: bool,
}

impl State {
    fn place(&self, key: PodKey) -> Result<usize, usize> {
        self.chosen.binary_search_by_key(&key, |chosen| chosen.key)
    }

    fn get(&self, key: PodKey) -> Option<&Chosen> {
        self.chosen.get(self.place(key).ok()?)
    }

    fn get_mut(&mut self, key: PodKey) -> Option<&mut Chosen> {
        let place = self.place(key).ok()?;
        self.chosen.get_mut(place)
    }

    fn insert(&mut self, key: PodKey, pod: Arc<Pod>) {
        let (Ok(place) | Err(place)) = self.place(key);
        self.ring.take();
        self.chosen.insert(place, Chosen { key, pod, ejected: false, watched: false });
    }

    fn remove(&mut self, key: PodKey) {
        self.ring.take();
        self.chosen.retain(|chosen| chosen.key != key);
    }
}

fn keys<'a>(pods: impl Iterator<Item = (PodKey, &'a Arc<Pod>)>) -> HashMap<Identity, PodKey> {
    pods.map(|(key, pod)| (pod.identity(), key)).collect()
}

impl Pods {
    pub(crate) fn new(limiter: Limiter, number: u64, retirement: Arc<Retirement>) -> Pods {
        Pods { limiter, number, retirement, state: RwLock::default() }
    }

    /// Sets the pods, in order of preference, and their concurrency limit. Known and returning pods keep
    /// their counts. New pods are added first, so that a replacement never looks like zero.
    pub(crate) fn choose(&self, wanted: Vec<Arc<Pod>>, limit: Option<u32>) {
        let mut order = Vec::with_capacity(wanted.len());
        let (gone, resized) = {
            let mut state = self.state.write();
            if state.retired {
                return;
            }
            self.forget_idle(&mut state);
            let mut chosen = keys(state.chosen.iter().map(|chosen| (chosen.key, &chosen.pod)));
            let departed = keys(state.departed.iter().map(|(key, pod)| (*key, pod)));
            let mut new = Vec::new();
            for pod in wanted {
                let identity = pod.identity();
                let key = chosen.remove(&identity).unwrap_or_else(|| {
                    let key = self.add(&mut state, pod, departed.get(&identity).copied());
                    new.push(key);
                    key
                });
                order.push(key);
            }
            let gone: Vec<PodKey> = chosen.into_values().collect();
            let limit_changed = std::mem::replace(&mut state.limit, limit) != limit;
            if !limit_changed && order == state.order {
                return;
            }
            state.order.clone_from(&order);
            (gone, if limit_changed { order.clone() } else { new })
        };
        self.limiter.update(|admission, woken| {
            admission.arrange(&order);
            resized.into_iter().for_each(|key| admission.resize_pod(key, limit, woken));
        });
        gone.into_iter().for_each(|key| self.remove(key));
    }

    /// Adds a pod without slots, so that no request is granted one before its address is stored.
    fn add(&self, state: &mut State, pod: Arc<Pod>, before: Option<PodKey>) -> PodKey {
        let back =
            before.filter(|&key| self.limiter.update(|admission, woken| admission.restore_pod(key, Some(0), woken)));
        let key = match back {
            Some(key) => {
                state.departed.remove(&key);
                self.retirement.end(self.number, key);
                key
            }
            None => self.limiter.update(|admission, woken| admission.add_pod(Some(0), woken)),
        };
        state.insert(key, pod);
        key
    }

    fn forget_idle(&self, state: &mut State) {
        if !state.departed.is_empty() {
            self.limiter.read(|admission| state.departed.retain(|key, _| admission.holds(*key)));
        }
    }

    fn remove(&self, key: PodKey) {
        let Some(pod) = self.get(key) else { return };
        self.retirement.begin(self.number, key, pod.name.clone());
        let idle = self.limiter.update(|admission, _| admission.remove_pod(key));
        let mut state = self.state.write();
        state.remove(key);
        if idle {
            drop(state);
            self.retirement.end(self.number, key);
        } else {
            state.departed.insert(key, pod);
        }
    }

    /// Removes all pods for good.
    pub(crate) fn retire(&self) {
        let pods: Vec<PodKey> = {
            let mut state = self.state.write();
            state.retired = true;
            state.chosen.iter().map(|chosen| chosen.key).collect()
        };
        pods.into_iter().for_each(|key| self.remove(key));
    }

    /// True while none may be chosen.
    pub(crate) fn is_empty(&self) -> bool {
        self.state.read().chosen.is_empty()
    }

    /// One that may be chosen.
    pub(crate) fn get(&self, key: PodKey) -> Option<Arc<Pod>> {
        self.state.read().get(key).map(|chosen| chosen.pod.clone())
    }

    /// The pod for an affinity key. It depends only on the pods' addresses, so all activators agree.
    pub(crate) fn for_key(&self, key: &[u8]) -> Option<PodKey> {
        let state = self.state.read();
        let ring = state.ring.get_or_init(|| {
            let buckets: Vec<_> = state.chosen.iter().map(|chosen| Bucket::new(chosen.pod.address, 1)).collect();
            Box::new(Continuum::new(&buckets))
        });
        let address = ring.node(key)?;
        state.chosen.iter().find(|chosen| chosen.pod.address == address).map(|chosen| chosen.key)
    }

    /// Suspends a failed pod as far as [`policy::admission::eject`] allows, and returns it if the caller is to
    /// start probing it. `failures` gives the count in a row, this failure included.
    pub(crate) fn eject(&self, key: PodKey, kind: FailureKind, failures: fn(&Condition) -> u32) -> Option<Ejected> {
        let mut state = self.state.write();
        let chosen = state.get_mut(key)?;
        let failures = failures(&chosen.pod.condition);
        if chosen.ejected {
            return None;
        }
        // A handback has suspended it already.
        let (out, longest) = self.limiter.update(|admission, _| {
            if admission.eject_pod(key, kind) || admission.is_suspended(key) {
                return (true, None);
            }
            // If several pods share the address, one failure does not condemn the others.
            let longest = if chosen.pod.condition.is_of_many() { None } else { eject::pause(kind, failures) };
            if longest.is_some() {
                admission.suspend_pod(key);
            }
            (false, longest)
        });
        chosen.ejected = out || longest.is_some();
        chosen.ejected.then(|| Ejected { key, pod: chosen.pod.clone(), rest: eject::backoff(kind, failures), longest })
    }

    /// The names of the pods that are out for failed connections or for their responses.
    pub(crate) fn ejected(&self) -> Vec<String> {
        let state = self.state.read();
        self.limiter.read(|admission| {
            let out = state.chosen.iter().filter(|chosen| chosen.ejected || admission.is_ejected(chosen.key));
            out.map(|chosen| chosen.pod.name.to_string()).collect()
        })
    }

    pub(crate) fn not_ejected(&self) -> usize {
        self.state.read().chosen.iter().filter(|chosen| !chosen.ejected).count()
    }

    /// Ends [`Pods::eject`].
    pub(crate) fn restore(&self, key: PodKey) {
        // Resumed under the lock, so that it cannot undo a newer ejection.
        let mut state = self.state.write();
        if let Some(chosen) = state.get_mut(key) {
            chosen.ejected = false;
        }
        self.limiter.update(|admission, woken| admission.resume_pod(key, woken));
    }

    /// The full pods that queued requests wait for and that the caller is now to poll.
    pub(crate) fn begin_watch(&self) -> Vec<(PodKey, Arc<Pod>)> {
        let full: Vec<PodKey> = {
            let state = self.state.read();
            let unwatched = state.chosen.iter().filter(|chosen| !chosen.watched).map(|chosen| chosen.key);
            self.limiter.read(|admission| unwatched.filter(|key| admission.is_worth_asking(*key)).collect())
        };
        if full.is_empty() {
            return Vec::new();
        }
        let mut state = self.state.write();
        let mut begin = |key: PodKey| {
            let chosen = state.get_mut(key).filter(|chosen| !chosen.watched)?;
            chosen.watched = true;
            Some((key, chosen.pod.clone()))
        };
        full.into_iter().filter_map(&mut begin).collect()
    }

    /// Whether to go on polling. If not, the next queued request may start again.
    pub(crate) fn watch_on(&self, key: PodKey) -> bool {
        let mut state = self.state.write();
        let Some(chosen) = state.get_mut(key) else { return false };
        // Checked under the lock, so that a request queued meanwhile is not missed.
        chosen.watched = self.limiter.read(|admission| admission.is_worth_asking(key));
        chosen.watched
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_proxy::admission::limiter::{Acquisition, Permit};
    use model::world::Holding;
    use policy::admission::admit::Bounds;
    use policy::admission::pick::Rule;
    use tokio::sync::watch;

    struct Bench {
        pods: Pods,
        limiter: Limiter,
        holding: watch::Receiver<Arc<Holding>>,
    }

    fn bench() -> Bench {
        let (out, holding) = watch::channel(Arc::new(Holding::default()));
        let retirement = Retirement::new(out);
        let told = retirement.clone();
        let bounds = Bounds { waiting_max: 100, places_max: usize::MAX };
        let limiter = Limiter::new(bounds, Rule::FirstFree, Some(Box::new(move |pod| told.end(1, pod))));
        Bench { pods: Pods::new(limiter.clone(), 1, retirement.clone()), limiter, holding }
    }

    impl Bench {
        fn choose(&self, names: &[&str], limit: u32) {
            let address = |name: &str| SocketAddr::from(([127, 0, 0, 1], u16::from(name.as_bytes()[0])));
            let pod = |name: &&str| Pod::new((*name).into(), address(name), Condition::new(true));
            self.pods.choose(names.iter().map(pod).collect(), Some(limit));
        }

        fn go(&self) -> (Permit, String) {
            let Acquisition::Go(permit) = self.limiter.ask() else { panic!("a slot is free") };
            let name = self.pods.get(permit.pod()).expect("it may be chosen").name.to_string();
            (permit, name)
        }

        fn is_full(&self) -> bool {
            matches!(self.limiter.ask(), Acquisition::Wait(_))
        }
    }

    #[test]
    fn pods_are_chosen_in_the_given_order() {
        let bench = bench();
        bench.choose(&["b", "a"], 1);
        assert_eq!(bench.go().1, "b");
        bench.choose(&["c", "a", "b"], 1);
        let chosen: Vec<_> = (0..3).map(|_| bench.go()).collect();
        assert_eq!(chosen.iter().map(|(_, name)| name.as_str()).collect::<Vec<_>>(), ["c", "a", "b"]);
        assert!(bench.is_full());
        bench.choose(&["c", "a", "b"], 2);
        assert_eq!(bench.go().1, "c");
    }

    #[test]
    fn a_pod_that_returns_with_requests_in_flight_gains_no_slots() {
        let bench = bench();
        bench.choose(&["a"], 2);
        let first = bench.go().0;
        bench.choose(&["b"], 2);
        bench.choose(&["a"], 2);
        assert!(bench.holding.borrow().pods.is_empty(), "it is no departed one any more");
        let (second, name) = bench.go();
        assert!(name == "a" && bench.is_full(), "the one that it left with is counted");
        drop(first);
        let _third = bench.go();
        drop(second);
        assert_eq!(bench.limiter.read(|admission| (admission.running(), admission.pod_count())), (1, 1));
    }

    #[test]
    fn an_idle_pod_is_released_at_once_and_a_busy_one_later() {
        let bench = bench();
        bench.choose(&["a", "b"], 1);
        let first = bench.go().0;
        bench.choose(&["c"], 1);
        let state = bench.pods.state.read();
        assert_eq!((state.chosen.len(), state.departed.len()), (1, 1));
        drop(state);
        drop(first);
        assert!(bench.holding.borrow().pods.is_empty());
        bench.choose(&["c", "a"], 1);
        assert_eq!(bench.pods.state.read().departed.len(), 0);
        bench.pods.retire();
        bench.choose(&["a"], 1);
        assert!(bench.pods.is_empty(), "nothing comes after the end");
    }

    #[test]
    fn a_failure_that_is_reported_twice_counts_once() {
        let bench = bench();
        bench.choose(&["a"], 1);
        let key = bench.go().0.pod();
        let rest = |kind, failures| bench.pods.eject(key, kind, failures).map(|ejected| ejected.rest);
        assert_eq!(rest(FailureKind::Reset, Condition::failed), Some(Duration::ZERO));
        bench.pods.restore(key);
        // The pod is probed at once, as after a first failure.
        assert_eq!(rest(FailureKind::Reset, Condition::failures), Some(Duration::ZERO));
        assert_eq!(rest(FailureKind::Reset, Condition::failures), None, "it is watched");
        bench.pods.restore(key);
        assert_ne!(rest(FailureKind::Unreachable, Condition::failed), Some(Duration::ZERO));
    }
}
