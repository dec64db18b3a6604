//! Work that keeps a service awake without being a request. It adds no pod, and delays no drain.

use model::moment::Moment;
use parking_lot::Mutex;
use runtime::clock;
use std::sync::Arc;

/// The most abandoned requests whose connections are watched at one pod.
const WATCHED_MAX: usize = 1024;

/// Why a pod's app may be working.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// It has responded with 202.
    Accepted,
    /// It has a request whose client has left.
    Abandoned,
    /// The sidecar's owner has measured that it uses the CPU.
    Cpu,
}

/// One pod's such work. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Awake(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// By [`Cause`], when work whose end cannot be seen is taken to have ended.
    until: [Option<Moment>; 3],
    watches: usize,
}

/// Keeps the service awake while an app has the connection of an abandoned request.
pub(crate) struct Watch(Awake);

impl Drop for Watch {
    fn drop(&mut self) {
        self.0.0.lock().watches -= 1;
    }
}

impl Awake {
    pub fn extend(&self, cause: Cause, until: Moment) {
        let known = &mut self.0.lock().until[cause as usize];
        *known = Some(until).max(*known);
    }

    /// `None` if too many are watched.
    pub(crate) fn watch(&self) -> Option<Watch> {
        let watches = &mut self.0.lock().watches;
        (*watches < WATCHED_MAX).then(|| {
            *watches += 1;
            Watch(self.clone())
        })
    }

    /// What keeps the service awake now, if anything does.
    pub fn cause(&self) -> Option<Cause> {
        let State { until, watches } = *self.0.lock();
        if watches > 0 {
            return Some(Cause::Abandoned);
        }
        let lasts = |cause: &Cause| until[*cause as usize].is_some_and(|until| until > clock::now());
        [Cause::Accepted, Cause::Abandoned, Cause::Cpu].into_iter().find(lasts)
    }
}
