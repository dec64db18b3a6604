//! Runs the containers of Compose projects as pods, through the Engine API of Docker or Podman.
//!
//! | job | module |
//! | --- | --- |
//! | what a container says about itself | [`container`] |
//! | calling the engine | `engine`, `socket`, `inspect` |
//! | following a project's containers | `projects`, `listing`, `adopt` |
//! | one pod's container, from start to stop | `lifecycle`, `claims`, `endpoint`, `health` |

#[cfg(feature = "compose")]
mod adopt;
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
mod health;
#[cfg(feature = "compose")]
mod inspect;
#[cfg(feature = "compose")]
mod lifecycle;
#[cfg(feature = "compose")]
mod listing;
#[cfg_attr(not(feature = "compose"), path = "unavailable.rs")]
mod projects;
#[cfg(feature = "compose")]
mod socket;

pub(crate) use projects::Projects;

use container::Container;
use std::sync::Arc;

/// The newest container of each service and replica, or why the engine cannot list them.
pub(crate) type Described = Result<Vec<Arc<Container>>, String>;

#[derive(Debug, clap::Args)]
pub(crate) struct ComposeFlags {
    /// Also run the containers that `docker compose create` made for this project; repeatable
    #[arg(long = "compose", value_name = "PROJECT", help_heading = "Containers")]
    pub(crate) projects: Vec<String>,
    /// Socket of Docker or Podman [default: $DOCKER_HOST, Docker's current context, or the usual sockets]
    #[arg(long, value_name = "SOCKET", requires = "projects", help_heading = "Containers")]
    pub(crate) engine: Option<String>,
}
