//! Rules about what may depend on what.

mod dependencies;
mod modules;
mod sources;
