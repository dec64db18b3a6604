//! The judges of code that was released, and that no program uses any more.

pub(super) mod hpa;
pub(super) mod serverless_service;
