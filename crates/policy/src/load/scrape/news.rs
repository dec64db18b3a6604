//! Suppresses repeated scrape errors.

use super::ScrapeError;
use model::compat::Compat;

/// A scrape error as Knative represents it: a sentinel, or a fresh value that wraps one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Told {
    /// The kind of error.
    pub error: ScrapeError,
    /// Knative would allocate this error anew in each round.
    pub wrapped: bool,
}

/// The last error of one revision's scrapes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct News {
    last: Option<Told>,
}

impl News {
    /// Records a round's error, or its absence, and returns whether to report it. Knative compares errors by identity,
    /// so strict mode reports a wrapped one every time.
    pub fn note(&mut self, now: Option<Told>, compat: Compat) -> bool {
        let known = match (self.last, now) {
            (None, None) => true,
            (Some(last), Some(now)) if compat == Compat::Strict => last.error == now.error && !last.wrapped,
            (Some(last), Some(now)) => last.error == now.error,
            _ => false,
        };
        if !known {
            self.last = now;
        }
        !known
    }
}
