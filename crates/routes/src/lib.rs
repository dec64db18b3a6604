//! The routing configuration that platforms publish and the activator serves.
//!
//! A platform translates its own objects into one [`RouteConfig`], leaves out
//! what is invalid and reports it at its source. The activator recompiles only
//! what is behind a changed `Arc`, so platforms reuse the unchanged ones.

#[doc(hidden)]
pub mod config;
#[doc(hidden)]
pub mod guards;
#[doc(hidden)]
pub mod host;
#[doc(hidden)]
pub mod overlap;
#[doc(hidden)]
pub mod pattern;
#[doc(hidden)]
pub mod released;
#[doc(hidden)]
pub mod rule;
#[doc(hidden)]
pub mod service;
#[doc(hidden)]
pub mod template;
#[doc(hidden)]
pub mod text;

pub use config::Certificate;
pub use host::Host;
pub use released::{Affinity, Listener, Match, Port, Route, RouteConfig, Rule, ServiceRules, Upstream};
pub use rule::{Backend, Filters, HeaderChanges, PathMatch, PathRewrite, Redirect, Target};
pub use service::{StaticResponse, WaitingPage};
