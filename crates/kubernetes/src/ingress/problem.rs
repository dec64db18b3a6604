//! What is wrong with a route object.

/// The reason of a problem for which requests are refused.
pub(super) const CLOSED: &str = "RouteClosed";

/// Something wrong with an object. It becomes a condition or an Event.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Problem {
    pub(crate) reason: &'static str,
    pub(crate) message: String,
}

impl Problem {
    pub(crate) fn new(reason: &'static str, message: impl Into<String>) -> Problem {
        Problem { reason, message: message.into() }
    }

    /// A problem for which the routes fail closed.
    pub(super) fn closing(field: &str, cause: impl std::fmt::Display) -> Problem {
        Problem::new(CLOSED, format!("{field}: {cause}; requests get 503"))
    }

    /// Puts the field's path before the message.
    pub(super) fn at(self, field: &str) -> Problem {
        Problem { message: format!("{field}: {}", self.message), ..self }
    }
}
