//! The exposure model's test, with generated labels.

use super::*;
use crate::up::exposure;

pub(super) async fn only_the_requests_that_the_model_allows_reach_a_container(_: Engine) {
    exposure::network::add_addresses();
    let project = Project { name: "exposure", file: File::with("") };
    let relabel = |labels: &Value| {
        let service = script(SERVER, json!({"environment": {"TEXT": "page:box"}, "labels": labels}));
        project.describe(&json!({"box": service}));
        project.compose("create --force-recreate");
    };
    exposure::with_labels(&relabel).await;
}
