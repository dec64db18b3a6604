//! Rules about what may depend on what.

mod cycles;
mod dependencies;
mod modules;
mod sources;
