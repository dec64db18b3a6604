//! The routing configuration that platforms publish and the activator serves.
//!
//! A platform translates its own objects into one [`config::RouteConfig`], leaves out
//! what is invalid and reports it at its source. The activator recompiles only
//! what is behind a changed `Arc`, so platforms reuse the unchanged ones.

pub mod config;
pub mod guards;
pub mod host;
pub mod overlap;
pub mod pattern;
pub mod rule;
pub mod service;
pub mod template;
pub mod text;

pub use config::Certificate;
pub use host::Host;
pub use rule::{Backend, Filters, HeaderChanges, PathMatch, PathRewrite, Redirect, Target};
pub use service::{StaticResponse, WaitingPage};
