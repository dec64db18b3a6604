//! Adds to the autoscaler's explanations what only a local instance knows.

use super::report::Source;
use autoscaler::diagnostics::why::{Explanation, Verdict};
use status::{Condition, Document};

impl Source {
    /// `explanations` are of one service.
    pub(super) fn add_to(&self, explanations: &mut [Explanation]) {
        let Some(service) = explanations.first().map(|explanation| explanation.why.service.clone()) else { return };
        if let Some(origins) = (self.origins)(&service) {
            let whys = explanations.iter_mut().map(|explanation| &mut explanation.why);
            let decisions = whys.flat_map(|why| [&mut why.before, &mut why.decision, &mut why.after]).flatten();
            let settings = decisions.flat_map(|decision| &mut decision.limits).flat_map(|limit| &mut limit.setting);
            settings.for_each(|setting| origins.respell(setting));
        }

        let mut instance = self.report("brief");
        instance.revisions.retain(|revision| revision.status.service == service);
        let revisions = instance.revisions.clone();
        let summary = dashboard::summaries([Document::Instance(instance)]).into_iter().find(|row| row.name == service);
        // Only an explanation of the present has inputs.
        for explanation in explanations.iter_mut().filter(|explanation| explanation.why.inputs.is_some()) {
            explanation.verdict = summary.as_ref().map(|summary| verdict(&summary.condition));
            if let Some(own) = revisions.iter().find(|own| own.status.revision == explanation.why.revision) {
                explanation.obstacle.clone_from(&own.obstacle);
                explanation.advice.clone_from(&own.advice);
            }
        }
    }
}

fn verdict(condition: &Condition) -> Verdict {
    Verdict {
        state: condition.label.to_owned(),
        sentence: input::printable(&condition.sentence),
        problems: condition.problems.iter().map(|problem| input::printable(&problem.line)).collect(),
    }
}
