//! What has happened to a revision's processes, for `status`.

/// It outlasts the pods, so that a crash is still known once another process is ready.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// What its container waits for, as a sentence.
    pub obstacle: Option<String>,
}
