//! What `status` and `why` tell the owner of a service beside the autoscaler's account.

use super::report::Source;
use crate::settings::how_to_scale_out;
use model::revision::RevisionId;
use model::settings::BUSY_CPU;
use queue_proxy::awake::Cause;
use status::Revision;
use supervisor::config::Form;

impl Source {
    /// Says how to add a copy if load waits at the only one, and what keeps a pod without requests awake.
    pub(super) fn advice_on(&self, revision: &Revision) -> Vec<String> {
        let Some((namespace, name)) = revision.status.revision.split_once('/') else { return Vec::new() };
        let id = RevisionId::new(namespace, name);
        let Some((app, view)) = self.pods.app(&id).zip(self.snapshots.borrow().revisions.get(&id).cloned()) else {
            return Vec::new();
        };
        let mut advice = Vec::new();
        let could_run_twice = app.container.is_none() && app.fixed_port.is_none();
        let has_waiting_load =
            revision.max_scale().is_some() || revision.held > 0 && view.ready_pods().next().is_some();
        if app.spec.bounds.max_scale == 1 && could_run_twice && has_waiting_load {
            advice.push(format!("load waits at its one copy; {}", how_to_scale_out(app.form)));
        }
        let cause = view.pods.iter().find_map(|pod| self.activities.of(&pod.name)?.awake.cause());
        advice.extend(cause.map(|cause| why_awake(cause, app.form)));
        advice
    }
}

fn why_awake(cause: Cause, form: Form) -> String {
    match cause {
        Cause::Accepted => {
            format!(
                "it stays awake for ten minutes after a response of 202, unless {} is set",
                form.name("sleep-after")
            )
        }
        Cause::Abandoned => {
            let limit = form.name("progress-timeout");
            format!("it stays awake for a request whose client has left, until the response or its {limit}")
        }
        Cause::Cpu => format!("its use of the CPU keeps it awake; `{}` turns that off", form.line(BUSY_CPU.name, "0")),
    }
}
