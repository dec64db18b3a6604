//! Runs the containers of Compose projects as pods, through the Engine API of Docker or Podman.
//!
//! | job | module |
//! | --- | --- |
//! | what a container says about itself | [`container`], `inspect`, `files` |
//! | calling the engine | `engine`, `api`, `socket` |
//! | following a project's containers | `projects`, `listing`, `lingering` |
//! | containers that run without a pod | `adopt`, `bystanders` |
//! | one pod's container | `lifecycle`, `claims`, `start`, `endpoint`, `health`, `run`, `stop`, `stay` |

#[cfg(feature = "compose")]
mod adopt;
#[cfg(feature = "compose")]
mod api;
#[cfg(feature = "compose")]
mod bystanders;
#[cfg(feature = "compose")]
mod claims;
// `up` names these types in every build, but only the engine's client creates them.
#[cfg_attr(not(feature = "compose"), allow(dead_code))]
pub(crate) mod container;
#[cfg(feature = "compose")]
mod endpoint;
#[cfg(feature = "compose")]
mod engine;
#[cfg(feature = "compose")]
mod files;
#[cfg(feature = "compose")]
mod health;
#[cfg(feature = "compose")]
mod inspect;
#[cfg(feature = "compose")]
mod lifecycle;
#[cfg(feature = "compose")]
mod lingering;
#[cfg(feature = "compose")]
mod listing;
#[cfg_attr(not(feature = "compose"), path = "unavailable.rs")]
mod projects;
#[cfg(feature = "compose")]
mod run;
#[cfg(feature = "compose")]
mod socket;
#[cfg(feature = "compose")]
mod start;
#[cfg(feature = "compose")]
mod stay;
#[cfg(feature = "compose")]
mod stop;

pub(crate) use projects::Projects;

use container::Container;
use std::sync::Arc;

/// What is known of the projects.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Described {
    /// The newest of each service and replica. While the engine is away, those that it listed last.
    pub(crate) containers: Vec<Arc<Container>>,
    /// Why the engine or a project cannot be used.
    pub(crate) outages: Vec<String>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ComposeFlags {
    /// Also run the labelled containers of this Compose project, with what they depend on; repeatable
    #[arg(long = "compose", value_name = "PROJECT", help_heading = "Containers")]
    pub(crate) projects: Vec<String>,
    /// Socket of Docker or Podman [default: $DOCKER_HOST, Docker's current context, or the usual sockets]
    #[arg(long, value_name = "SOCKET", requires = "projects", help_heading = "Containers")]
    pub(crate) engine: Option<String>,
}
