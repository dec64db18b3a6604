//! Decides when a scrape error is worth logging, so that a repeated error is logged only once.

use super::ScrapeError;
use model::compat::Compat;

/// The error of one round, with the detail that decides whether Knative would log it again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Told {
    /// The kind of error.
    pub error: ScrapeError,
    /// Whether Knative wraps this error in a new value in each round. Knative compares errors by identity, so it never
    /// recognises a wrapped error as a repeat.
    pub wrapped: bool,
}

/// Remembers the last error that was logged for one revision's scrapes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct News {
    last: Option<Told>,
}

impl News {
    /// Records a round's error, or `None` for a success. Returns true if the result differs from the last one, and so
    /// should be logged. Strict mode follows Knative, and logs whatever comes after a wrapped error.
    pub fn note(&mut self, current: Option<Told>, compat: Compat) -> bool {
        let has_changed = match (self.last, current) {
            (None, None) => false,
            (None, Some(_)) | (Some(_), None) => true,
            (Some(last), Some(current)) => {
                let always_differs = compat == Compat::Strict && last.wrapped;
                last.error != current.error || always_differs
            }
        };
        if has_changed {
            self.last = current;
        }
        has_changed
    }
}
