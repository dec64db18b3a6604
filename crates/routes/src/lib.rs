//! The routing configuration that platforms publish and the activator serves.
//!
//! A platform translates its own objects into one [`RouteConfig`], leaves out
//! what is invalid and reports it at its source. The activator recompiles only
//! what is behind a changed `Arc`, so platforms reuse the unchanged ones.

mod config;
mod guards;
mod host;
mod overlap;
mod pattern;
mod released;
mod rule;
mod service;
mod template;
mod text;

pub use config::{Certificate, Upstream};
pub use host::Host;
pub use released::{Listener, Match, Port, Route, RouteConfig, Rule};
pub use rule::{Backend, Filters, HeaderChanges, PathMatch, PathRewrite, Redirect, Target};
pub use service::{Affinity, ServiceRules, StaticResponse, WaitingPage};

/// What the workspace's other crates need of this one beyond its public API. It may change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::config::{Listener, Port, RouteConfig};
    pub use crate::guards::cors::{AllowedOrigins, Cors, Wildcard};
    pub use crate::guards::names::{is_controllers_access_check, names_access_check};
    pub use crate::guards::spec::GuardsSpec;
    pub use crate::guards::users::Users;
    pub use crate::guards::{
        AuthServer, BasicAuth, ExternalAuth, FixedResponse, Guards, HttpsRedirect, Ranges, RateLimit, UserSource,
    };
    pub use crate::host::covers as covers_host;
    pub use crate::overlap::{Overlap, Placed, overlaps, unserved_auth_paths};
    pub use crate::pattern::{Pattern, Subject};
    pub use crate::released::{export, import};
    pub use crate::rule::{Audience, Match, Rewrite, Route, Rule};
    pub use crate::template::{Template, Variable};
    pub use crate::text::{List, Size, Text};
}
