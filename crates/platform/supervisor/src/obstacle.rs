//! Tells `status` what keeps a pod from being ready, for as long as it does.

use crate::pod::PodTask;
use std::time::Duration;

/// A start that is shorter needs no explanation.
pub(crate) const SHOWN_AFTER: Duration = Duration::from_secs(1);

/// Dropping it takes the text back. A pod has one at a time.
pub(crate) struct Obstacle<'a> {
    pod: &'a PodTask,
}

impl<'a> Obstacle<'a> {
    pub(crate) fn of(pod: &'a PodTask) -> Obstacle<'a> {
        Obstacle { pod }
    }

    /// `text` is a clause about the pod, such as "it has yet to open port 8000".
    pub(crate) fn set(&self, text: String) {
        let PodTask { name, app, shared, .. } = self.pod;
        shared.registry.lock().obstacles.insert(name.clone(), (app.revision.clone(), text));
    }

    pub(crate) fn clear(&self) {
        self.pod.shared.registry.lock().obstacles.remove(&self.pod.name);
    }
}

impl Drop for Obstacle<'_> {
    fn drop(&mut self) {
        self.clear();
    }
}
