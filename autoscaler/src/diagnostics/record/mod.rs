//! Serves recordings of the scaler's inputs and decisions, for [`super::explain`] to replay.

pub mod answer;

pub use crate::scaler::recording::stream::{self, Recording};
pub use crate::scaler::recording::{Ask, FILE_BYTES, FILE_BYTES_MIN, RECORDINGS_MAX, Refused};
pub use answer::answer;
