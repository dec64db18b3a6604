//! Selects Knative's exact behaviour or our corrected one.

/// How to behave where Knative marks a *flaw* (`ZEROSCALE_COMPAT`).
///
/// Passed to whatever differs, so that each difference is visible where it is
/// made. Whatever does not take a `Compat` behaves the same in both modes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Compat {
    /// As Knative does, flaws included.
    Strict,
    /// The better outcome.
    #[default]
    Better,
}
