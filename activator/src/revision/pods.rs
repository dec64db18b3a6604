//! A revision's pods, kept in step with its limiter, which knows each pod only by a [`PodKey`].
//!
//! A pod is *active* while it may get new requests, although an ejection suspends it for a time. A pod that is removed
//! with requests in flight is *draining*. If a draining pod becomes active again, it keeps its key, so those requests
//! still count against its concurrency limit. A pod that serves only [pinned](super::pinning) requests is draining too.

use crate::revision::condition::Condition;
use crate::revision::retirement::Retirement;
use crate::revision::sticky::Tag;
use http_proxy::admission::limiter::{Acquisition, Limiter};
use http_proxy::message::fields::Fields;
use http_proxy::message::name::Name;
use http_proxy::message::secret::Secret;
use http_proxy::server::abandoned::Abandoned;
use http_proxy::server::callee::Callee;
use model::moment::Moment;
use model::service::PodName;
use parking_lot::RwLock;
use pingora_ketama::{Bucket, Continuum};
use policy::admission::admit::PodKey;
use policy::admission::eject::{self, FailureKind};
use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The concurrency limit of a pod that may take no request yet.
const NO_SLOTS: Option<u32> = Some(0);

/// A pod, or a cluster IP that stands for all pods.
pub(crate) struct Pod {
    pub(crate) name: PodName,
    pub(crate) address: SocketAddr,
    /// The address as a `Host` value.
    pub(crate) host: Box<str>,
    pub(crate) condition: Condition,
    /// The secret that the sidecar requires of a request with internal headers.
    pub(crate) secret: Option<Secret>,
    /// The sidecar, if it runs in this process. `address` is then its app's.
    pub(crate) callee: Option<Arc<Callee>>,
    /// The abandoned requests whose slots the activator keeps, because no sidecar does.
    pub(crate) abandoned: Abandoned,
    tag: OnceLock<Tag>,
    has_been_active: AtomicBool,
}

/// What tells one pod from another. The secret is needed because a StatefulSet's new pod may have the name and the
/// address of the old one. The callee is needed because a local pod keeps both when its process is restarted.
#[derive(PartialEq, Eq, Hash)]
struct Identity {
    name: PodName,
    address: SocketAddr,
    secret: Option<Secret>,
    callee: Option<u64>,
}

impl Pod {
    pub(crate) fn new(name: PodName, address: SocketAddr, condition: Condition) -> Arc<Pod> {
        Arc::new(Pod::plain(name, address, condition))
    }

    /// Returns the pod that a platform lists.
    pub(crate) fn listed(pod: &model::service::Pod, condition: Condition) -> Arc<Pod> {
        Arc::new(Pod {
            secret: pod.secret.as_ref().and_then(|secret| secret.parse().ok()),
            callee: pod.embedded.as_ref().and_then(Callee::of),
            ..Pod::plain(pod.name.clone(), pod.address, condition)
        })
    }

    fn plain(name: PodName, address: SocketAddr, condition: Condition) -> Pod {
        Pod {
            name,
            address,
            host: address.to_string().into(),
            condition,
            secret: None,
            callee: None,
            abandoned: Abandoned::default(),
            tag: OnceLock::new(),
            has_been_active: AtomicBool::new(false),
        }
    }

    /// Returns the same pod at a port of its app, which bypasses the sidecar.
    pub(crate) fn app_at(&self, port: u16) -> Arc<Pod> {
        let app = Pod::plain(self.name.clone(), SocketAddr::new(self.address.ip(), port), Condition::without_sidecar());
        Arc::new(Pod { abandoned: self.abandoned.clone(), ..app })
    }

    fn identity(&self) -> Identity {
        let callee = self.callee.as_ref().map(|callee| callee.id);
        Identity { name: self.name.clone(), address: self.address, secret: self.secret.clone(), callee }
    }

    pub(crate) fn tag(&self) -> Tag {
        *self.tag.get_or_init(|| {
            let callee = self.callee.as_ref().map(|callee| callee.id.to_be_bytes());
            let secret = self.secret.as_ref().map(|secret| secret.value().as_bytes());
            let unique = secret.or(callee.as_ref().map(|id| &id[..]));
            Tag::of(&[self.name.as_bytes(), self.host.as_bytes(), unique.unwrap_or_default()])
        })
    }

    pub(super) fn has_been_active(&self) -> bool {
        self.has_been_active.load(Ordering::Relaxed)
    }

    /// Adds the pod's secret to the headers of a request for its sidecar.
    pub(crate) fn authorize(&self, fields: &mut Fields) {
        if let Some(secret) = &self.secret {
            fields.set(Name::Secret, secret.value().as_bytes());
        }
    }
}

/// A pod that has just been ejected, and the schedule for restoring it.
pub(crate) struct Ejected {
    pub(crate) key: PodKey,
    pub(crate) pod: Arc<Pod>,
    /// The delay before the first probe.
    pub(crate) backoff: Duration,
    /// The time after which the pod is restored even if it has passed no probe. Such a *pause* replaces the ejection
    /// if too many pods are ejected already.
    pub(crate) max_pause: Option<Duration>,
}

pub(crate) struct Pods {
    limiter: Limiter,
    /// The revision's number, which makes pod keys unique in the process.
    revision_number: u64,
    retirement: Arc<Retirement>,
    state: RwLock<State>,
}

#[derive(Default)]
struct State {
    /// The active pods, sorted by key.
    active: Vec<ActivePod>,
    /// The removed pods that may still serve requests.
    draining: BTreeMap<PodKey, Arc<Pod>>,
    /// The keys of the active pods, in order of preference.
    order: Vec<PodKey>,
    /// The concurrency limit of each pod; `None` is unlimited.
    limit: Option<u32>,
    /// Whether the revision is retired, and so takes no more pods.
    is_retired: bool,
    /// The hash ring of the active pods, built when session affinity first needs it.
    ring: OnceLock<Box<Ring>>,
    /// The active pods by their tags, built when a sticky session first needs it.
    by_tag: OnceLock<BTreeMap<Tag, PodKey>>,
}

struct Ring {
    continuum: Continuum,
    keys: HashMap<SocketAddr, PodKey>,
}

struct ActivePod {
    key: PodKey,
    pod: Arc<Pod>,
    /// Whether a task is probing the pod in order to restore it.
    is_ejected: bool,
}

/// The changes that a new list of pods still requires in the limiter.
struct Changes {
    /// The keys of the listed pods, in order of preference.
    order: Vec<PodKey>,
    /// The pods whose number of slots must be set to the concurrency limit.
    to_resize: Vec<PodKey>,
    /// The active pods that are no longer listed.
    to_remove: Vec<PodKey>,
}

impl State {
    /// Returns the pod's index in `active`, or else the index at which to insert it.
    fn search(&self, key: PodKey) -> Result<usize, usize> {
        self.active.binary_search_by_key(&key, |active| active.key)
    }

    fn get(&self, key: PodKey) -> Option<&ActivePod> {
        let index = self.search(key).ok()?;
        self.active.get(index)
    }

    fn get_mut(&mut self, key: PodKey) -> Option<&mut ActivePod> {
        let index = self.search(key).ok()?;
        self.active.get_mut(index)
    }

    fn insert(&mut self, key: PodKey, pod: Arc<Pod>) {
        let (Ok(index) | Err(index)) = self.search(key);
        self.ring.take();
        self.by_tag.take();
        pod.has_been_active.store(true, Ordering::Relaxed);
        self.active.insert(index, ActivePod { key, pod, is_ejected: false });
    }

    fn remove(&mut self, key: PodKey) {
        self.ring.take();
        self.by_tag.take();
        self.active.retain(|active| active.key != key);
    }

    fn active_with(&self, tag: Tag) -> Option<PodKey> {
        let by_tag = || self.active.iter().map(|active| (active.pod.tag(), active.key)).collect();
        self.by_tag.get_or_init(by_tag).get(&tag).copied()
    }

    fn draining_with(&self, tag: Tag) -> impl Iterator<Item = PodKey> {
        self.draining.iter().filter(move |(_, pod)| pod.tag() == tag).map(|(key, _)| *key)
    }

    fn active_keys(&self) -> HashMap<Identity, PodKey> {
        self.active.iter().map(|active| (active.pod.identity(), active.key)).collect()
    }

    fn draining_keys(&self) -> HashMap<Identity, PodKey> {
        self.draining.iter().map(|(key, pod)| (pod.identity(), *key)).collect()
    }
}

impl Pods {
    pub(crate) fn new(limiter: Limiter, revision_number: u64, retirement: Arc<Retirement>) -> Pods {
        Pods { limiter, revision_number, retirement, state: RwLock::default() }
    }

    /// Sets the active pods, in order of preference, and the concurrency limit of each.
    ///
    /// New pods are added before old pods are removed, so that the revision never seems to be at zero in between.
    pub(crate) fn set_active(&self, pods: Vec<Arc<Pod>>, limit: Option<u32>) {
        let Some(Changes { order, to_resize, to_remove }) = self.add_missing(pods, limit) else { return };
        self.limiter.update(|admission, woken| {
            admission.arrange(&order);
            for key in to_resize {
                admission.resize_pod(key, limit, woken);
            }
        });
        for key in to_remove {
            self.remove(key);
        }
    }

    /// Adds those of `pods` that are not active yet, and stores their order and the limit. Returns `None` if nothing
    /// has changed.
    fn add_missing(&self, pods: Vec<Arc<Pod>>, limit: Option<u32>) -> Option<Changes> {
        let mut order = Vec::with_capacity(pods.len());
        let mut state = self.state.write();
        if state.is_retired {
            return None;
        }
        self.forget_drained(&mut state);
        // Each listed pod is taken out of this map, which leaves the active pods that are no longer listed.
        let mut unlisted = state.active_keys();
        let draining = state.draining_keys();
        let mut added = Vec::new();
        for pod in pods {
            let identity = pod.identity();
            if let Some(key) = unlisted.remove(&identity) {
                order.push(key);
                continue;
            }
            let key = self.add(&mut state, pod, draining.get(&identity).copied());
            added.push(key);
            order.push(key);
        }

        let limit_changed = state.limit != limit;
        if !limit_changed && order == state.order {
            return None;
        }
        state.limit = limit;
        state.order.clone_from(&order);
        let to_resize = if limit_changed { order.clone() } else { added };
        Some(Changes { order, to_resize, to_remove: unlisted.into_values().collect() })
    }

    /// Activates a pod, under its `draining_key` if the limiter still has that key.
    ///
    /// The pod starts without slots, so that no request is granted one before the pod's address is stored.
    fn add(&self, state: &mut State, pod: Arc<Pod>, draining_key: Option<PodKey>) -> PodKey {
        if let Some(key) = draining_key
            && self.limiter.update(|admission, woken| admission.restore_pod(key, NO_SLOTS, woken))
        {
            state.draining.remove(&key);
            self.retirement.end(self.revision_number, key);
            state.insert(key, pod);
            return key;
        }
        let key = self.limiter.update(|admission, woken| admission.add_pod(NO_SLOTS, woken));
        state.insert(key, pod);
        key
    }

    /// Drops the draining pods whose last request has ended.
    fn forget_drained(&self, state: &mut State) {
        if !state.draining.is_empty() {
            self.limiter.read(|admission| state.draining.retain(|key, _| admission.holds(*key)));
        }
    }

    /// Removes an active pod, which then drains if it has requests in flight.
    fn remove(&self, key: PodKey) {
        let Some(pod) = self.get(key) else { return };
        // The retirement begins first, because the limiter may end it as soon as the pod is removed there.
        self.retirement.begin(self.revision_number, key, pod.name.clone());
        let is_idle = self.limiter.update(|admission, _| admission.remove_pod(key));
        let mut state = self.state.write();
        state.remove(key);
        if is_idle {
            drop(state);
            self.retirement.end(self.revision_number, key);
        } else {
            state.draining.insert(key, pod);
        }
    }

    /// Removes all pods, and accepts no new ones.
    pub(crate) fn retire(&self) {
        let keys: Vec<PodKey> = {
            let mut state = self.state.write();
            state.is_retired = true;
            state.active.iter().map(|active| active.key).collect()
        };
        for key in keys {
            self.remove(key);
        }
    }

    /// Returns whether no pod is active.
    pub(crate) fn is_empty(&self) -> bool {
        self.state.read().active.is_empty()
    }

    /// Returns the pod with this key, if it is active.
    pub(crate) fn get(&self, key: PodKey) -> Option<Arc<Pod>> {
        self.state.read().get(key).map(|active| active.pod.clone())
    }

    pub(super) fn draining(&self, key: PodKey) -> Option<Arc<Pod>> {
        self.state.read().draining.get(&key).cloned()
    }

    pub(crate) fn active_with(&self, tag: Tag) -> Option<PodKey> {
        self.state.read().active_with(tag)
    }

    pub(super) fn draining_with(&self, tag: Tag) -> Option<PodKey> {
        self.state.read().draining_with(tag).next()
    }

    /// Requests a slot at a pod that the limiter may not know. `ask` requests one at a pod that it may still know.
    pub(super) fn pin_inactive(
        &self,
        pod: Arc<Pod>,
        arrived: Moment,
        ask: impl Fn(PodKey) -> Option<Acquisition>,
    ) -> Acquisition {
        let mut state = self.state.write();
        let known = state.active_with(pod.tag()).into_iter().chain(state.draining_with(pod.tag())).find_map(ask);
        if let Some(acquisition) = known {
            return acquisition;
        }
        self.forget_drained(&mut state);
        let permit = self.limiter.pin_to_new_pod(state.limit, arrived);
        state.draining.insert(permit.pod(), pod);
        Acquisition::Go(permit)
    }

    /// Returns the pod for an affinity key. The choice depends only on the pods' addresses, so all activators agree.
    pub(crate) fn for_affinity(&self, affinity_key: &[u8]) -> Option<PodKey> {
        let state = self.state.read();
        let ring = state.ring.get_or_init(|| {
            let buckets: Vec<_> = state.active.iter().map(|active| Bucket::new(active.pod.address, 1)).collect();
            let keys = state.active.iter().map(|active| (active.pod.address, active.key)).collect();
            Box::new(Ring { continuum: Continuum::new(&buckets), keys })
        });
        ring.keys.get(&ring.continuum.node(affinity_key)?).copied()
    }

    /// Ejects or pauses a failed pod, if [`policy::admission::eject`] allows either. Returns the pod if the caller must
    /// start probing it.
    ///
    /// `count_failures` returns the number of consecutive failures including this one. It is
    /// [`Condition::record_failure`] for a new failure, and [`Condition::failures`] for one that is counted already.
    pub(crate) fn eject(
        &self,
        key: PodKey,
        kind: FailureKind,
        count_failures: fn(&Condition) -> u32,
    ) -> Option<Ejected> {
        let mut state = self.state.write();
        let active = state.get_mut(key)?;
        let failures = count_failures(&active.pod.condition);
        if active.is_ejected {
            return None;
        }
        let backoff = eject::backoff(kind, failures);
        let ejected = self.limiter.update(|admission, _| {
            // A handback may have suspended the pod already.
            if admission.eject_pod(key, kind) || admission.is_suspended(key) {
                return Some(Ejected { key, pod: active.pod.clone(), backoff, max_pause: None });
            }
            // Too many pods are ejected, so this pod can at most be paused. A cluster IP is not paused, because one
            // pod's failure says nothing about the others behind it.
            if active.pod.condition.is_cluster_ip() {
                return None;
            }
            let max_pause = eject::pause(kind, failures)?;
            admission.suspend_pod(key);
            Some(Ejected { key, pod: active.pod.clone(), backoff, max_pause: Some(max_pause) })
        });
        active.is_ejected = ejected.is_some();
        ejected
    }

    /// Returns the names of the pods that are ejected, whether for failed requests or for server errors.
    pub(crate) fn ejected(&self) -> Vec<String> {
        let state = self.state.read();
        self.limiter.read(|admission| {
            let ejected = state.active.iter().filter(|active| active.is_ejected || admission.is_ejected(active.key));
            ejected.map(|active| active.pod.name.to_string()).collect()
        })
    }

    pub(crate) fn count_not_ejected(&self) -> usize {
        self.state.read().active.iter().filter(|active| !active.is_ejected).count()
    }

    /// Lets an ejected pod take requests again.
    pub(crate) fn restore(&self, key: PodKey) {
        // The lock is held until the limiter has resumed the pod, so that a newer ejection cannot be undone.
        let mut state = self.state.write();
        if let Some(active) = state.get_mut(key) {
            active.is_ejected = false;
        }
        self.limiter.update(|admission, woken| admission.resume_pod(key, woken));
    }

    /// Returns the pods that the caller must poll for free slots, and marks them as polled. A pod needs polling while
    /// requests are queued and others have filled it.
    pub(crate) fn begin_polling(&self) -> Vec<(PodKey, Arc<Pod>)> {
        // The lock keeps a pod from moving between the active and the draining ones.
        let state = self.state.read();
        let find = |key| state.get(key).map(|active| &active.pod).or_else(|| state.draining.get(&key));
        self.limiter.begin_polling().into_iter().filter_map(|key| Some((key, find(key)?.clone()))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_proxy::admission::limiter::{Acquisition, Permit};
    use model::service::Holding;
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
            let pod = |name: &&str| Pod::new((*name).into(), address(name), Condition::with_zeroscale_sidecar());
            self.pods.set_active(names.iter().map(pod).collect(), Some(limit));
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
        assert_eq!((state.active.len(), state.draining.len()), (1, 1));
        drop(state);
        drop(first);
        assert!(bench.holding.borrow().pods.is_empty());
        bench.choose(&["c", "a"], 1);
        assert_eq!(bench.pods.state.read().draining.len(), 0);
        bench.pods.retire();
        bench.choose(&["a"], 1);
        assert!(bench.pods.is_empty(), "nothing comes after the end");
    }

    #[test]
    fn a_failure_that_is_reported_twice_counts_once() {
        let bench = bench();
        bench.choose(&["a"], 1);
        let key = bench.go().0.pod();
        let backoff = |kind, failures| bench.pods.eject(key, kind, failures).map(|ejected| ejected.backoff);
        assert_eq!(backoff(FailureKind::Reset, Condition::record_failure), Some(Duration::ZERO));
        bench.pods.restore(key);
        // The pod is probed at once, as after a first failure.
        assert_eq!(backoff(FailureKind::Reset, Condition::failures), Some(Duration::ZERO));
        assert_eq!(backoff(FailureKind::Reset, Condition::failures), None, "it is watched");
        bench.pods.restore(key);
        assert_ne!(backoff(FailureKind::Unreachable, Condition::record_failure), Some(Duration::ZERO));
    }
}
