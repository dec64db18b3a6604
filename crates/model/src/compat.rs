//! Selects Knative's exact behaviour or our corrected one.

/// Whether to reproduce Knative's known flaws (`ZEROSCALE_COMPAT`).
///
/// Code that does not take a `Compat` behaves the same in both modes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Compat {
    /// As Knative does, flaws included.
    Strict,
    /// With Knative's flaws corrected.
    #[default]
    Better,
}
