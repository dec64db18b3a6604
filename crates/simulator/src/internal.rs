//! What the workspace's crates need of this one beyond its public API. It may change in any release.

/// Resolves the service of a scenario.
pub fn service_spec(yaml: &str) -> Result<policy::internal::ServiceSpec, String> {
    Ok((*crate::scenario::Setup::parse(yaml)?.service).clone())
}
