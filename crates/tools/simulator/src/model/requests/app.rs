//! The pods' apps, which work on requests.

use super::clients::Attempt;
use super::gate::{ACTIVATOR, Gate};
use super::processor::Processor;
use super::{Event, Requests};
use crate::model::cluster::{Cluster, Phase};
use crate::scenario::overload::RequestKind;
use model::service::PodName;
use policy::admission::abandoned::ResponseTimes;
use policy::admission::admit::PodKey;
use policy::admission::list::Key;
use policy::admission::pick::Rule;
use std::collections::{BTreeSet, VecDeque};

/// The seconds that an error takes.
const ERROR_TIME: f64 = 0.002;

pub(super) struct Pod {
    name: PodName,
    pub(super) key: PodKey,
    /// Its sidecar's gate, if requests wait there too.
    pub(super) gate: Option<usize>,
    pub(super) is_ready: bool,
    /// The abandoned requests that keep their slots, and when their clients left, oldest first.
    pub(super) holds: Vec<(Key, f64)>,
    pub(super) times: ResponseTimes,
    busy_workers: u32,
    /// The requests that wait for a worker, among them ended ones.
    backlog: VecDeque<Key>,
    cores: Processor,
}

impl Requests {
    /// Adds the pods that have become ready, and removes those that no longer are. They finish their requests.
    pub(super) fn follow_pods(&mut self, cluster: &Cluster) {
        let ready = || cluster.pods.iter().filter(|pod| pod.phase == Phase::Ready).map(|pod| &pod.name);
        let mut unknown: BTreeSet<&PodName> = ready().collect();
        for pod in self.pods.iter_mut().filter(|pod| pod.is_ready) {
            pod.is_ready = unknown.remove(&pod.name);
            if !pod.is_ready {
                self.gates[ACTIVATOR].admission.remove_pod(pod.key);
            }
        }
        for name in ready().filter(|name| unknown.contains(name)) {
            self.add_pod(name.clone());
        }
        if self.model.app.start_work > 0.0 {
            for _ in self.seen.1..cluster.pod_starts {
                self.shared_cores.add(None, self.model.app.start_work, &self.model.app, self.now);
            }
            self.watch_cores(None);
        }
        self.seen = (cluster.version, cluster.pod_starts);
        self.dispatch();
    }

    fn add_pod(&mut self, name: PodName) {
        let limit = Some(self.scenario.service.container_concurrency).filter(|limit| *limit > 0);
        let booked = limit.map(|limit| limit * self.model.overbooking);
        let activator = &mut self.gates[ACTIVATOR];
        let key = activator.admission.add_pod(booked, &mut activator.woken);
        let mut gate = None;
        if booked > limit || self.has_direct_callers() {
            let mut sidecar = Gate::new(usize::MAX, Rule::FirstFree);
            sidecar.admission.add_pod(limit, &mut sidecar.woken);
            gate = Some(self.gates.len());
            self.gates.push(sidecar);
        }
        let (holds, times, backlog, cores) = Default::default();
        self.pods.push(Pod { name, key, gate, is_ready: true, holds, times, busy_workers: 0, backlog, cores });
    }

    /// A request reaches a pod's app.
    pub(super) fn deliver(&mut self, key: Key, index: usize) {
        let has_worker = self.has_free_worker(index);
        let Some(request) = self.requests.get_mut(key) else { return };
        request.at_pod = Some((index, self.now));
        let attempt = request.attempt;
        let failures = &self.model.failures;
        let (failing_pods, share) = failures.pods;
        let fails =
            index < failing_pods as usize && failures.during.contains(&self.now) && self.random.uniform() < share;
        if fails || attempt.kind == RequestKind::Broken || self.model.app.sheds && !has_worker {
            self.note_wait(key);
            self.after(ERROR_TIME, Event::Respond(key, true));
        } else if attempt.kind == RequestKind::LongPoll {
            self.note_wait(key);
            self.after(attempt.work, Event::Respond(key, false));
        } else {
            self.pods[index].backlog.push_back(key);
            self.start_work(index);
        }
    }

    fn has_free_worker(&self, pod: usize) -> bool {
        self.model.app.workers == 0 || self.pods[pod].busy_workers < self.model.app.workers
    }

    fn start_work(&mut self, pod: usize) {
        while self.has_free_worker(pod)
            && let Some(key) = self.pods[pod].backlog.pop_front()
        {
            let Some(request) = self.requests.get_mut(key) else { continue };
            request.has_worker = true;
            self.pods[pod].busy_workers += 1;
            let Attempt { work, kind, .. } = request.attempt;
            self.note_wait(key);
            if kind == RequestKind::Stream {
                self.after(0.0, Event::Head(key));
            }
            let app = &self.model.app;
            if app.cores == 0.0 {
                self.after(work, Event::Respond(key, false));
                continue;
            }
            let cores = if app.shares_cores { &mut self.shared_cores } else { &mut self.pods[pod].cores };
            let job = cores.add(Some(key), work, app, self.now);
            self.requests.get_mut(key).into_iter().for_each(|request| request.job = Some(job));
            self.watch_cores(self.cores_of(pod));
        }
    }

    /// The app stops working on a request.
    pub(super) fn cancel(&mut self, key: Key) {
        if let Some((job, (pod, _))) = self.requests.get(key).and_then(|request| request.job.zip(request.at_pod)) {
            let owner = self.cores_of(pod);
            let cores = owner.map_or(&mut self.shared_cores, |pod| &mut self.pods[pod].cores);
            cores.cancel(job, &self.model.app, self.now);
            self.watch_cores(owner);
        }
        self.finish(key);
    }

    /// The app is done with a request.
    pub(super) fn finish(&mut self, key: Key) {
        self.release(key);
        let Some(request) = self.requests.remove(key) else { return };
        if request.has_worker
            && let Some((pod, _)) = request.at_pod
        {
            self.pods[pod].busy_workers -= 1;
            self.start_work(pod);
        }
    }

    pub(super) fn computed(&mut self, owner: Option<usize>, version: u64) {
        let cores = owner.map_or(&mut self.shared_cores, |pod| &mut self.pods[pod].cores);
        if cores.version != version {
            return;
        }
        let request = cores.finish(&self.model.app, self.now);
        self.watch_cores(owner);
        request.into_iter().for_each(|key| self.respond(key, false));
    }

    /// The pod whose cores a pod uses; `None` for the shared ones.
    fn cores_of(&self, pod: usize) -> Option<usize> {
        (!self.model.app.shares_cores).then_some(pod)
    }

    fn watch_cores(&mut self, owner: Option<usize>) {
        let cores = owner.map_or(&self.shared_cores, |pod| &self.pods[pod].cores);
        if let Some(seconds) = cores.next_end(&self.model.app) {
            self.after(seconds, Event::Computed(owner, cores.version));
        }
    }
}
