//! The subcommands of `zeroscale`, run as a user runs them.

mod demo;
mod record;
mod status;
mod support;
mod why;
