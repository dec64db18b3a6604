//! The read-only live page of `zeroscale ui`.
