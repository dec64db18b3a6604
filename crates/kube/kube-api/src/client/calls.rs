//! What the calls of all controllers share: their parameters, their deadline and their status codes.

use crate::names;
use kube::api::{PatchParams, PostParams};
use std::time::Duration;

/// Reconciles that failed and will be retried.
pub const ERRORS: &str = "zeroscale_kubernetes_reconcile_errors_total";

/// For all calls of one pass over one object. The next pass continues where it stopped.
pub const PASS_DEADLINE: Duration = Duration::from_secs(30);

pub fn patch_params() -> PatchParams {
    PatchParams::apply(names::MANAGER)
}

pub fn post_params() -> PostParams {
    PostParams { field_manager: Some(names::MANAGER.to_owned()), ..PostParams::default() }
}

pub fn code(error: &kube::Error) -> Option<u16> {
    if let kube::Error::Api(status) = error { Some(status.code) } else { None }
}

/// Turns 404 into `None`.
pub fn found<T>(result: kube::Result<T>) -> kube::Result<Option<T>> {
    match result {
        Err(error) if code(&error) == Some(404) => Ok(None),
        other => other.map(Some),
    }
}
