//! Serves recordings of the scaler's inputs and decisions, for [`super::explain`] to replay.

pub mod answer;

pub use crate::scaler::recording::stream::{self, Recording};
pub use crate::scaler::recording::{Ask, RECORDINGS_MAX, Refused};
pub use answer::answer;
