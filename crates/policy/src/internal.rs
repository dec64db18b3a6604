//! What the workspace's crates share beyond the public API. It may change in any release.

pub use crate::admission::server_errors::is_server_error;
pub use crate::admission::{abandoned, retry};
pub use crate::model::service::{
    AdditionalPort, Dependency, Order, OwnPort, Pod, PodState, ServiceSpec, ServiceView, Snapshot, USUAL_TIMEOUT,
};
pub use crate::model::settings;
pub use crate::released::convert::{Converter, frontends};
pub use crate::scaling::{backlog, capacity, doze, evaluate, forecast, needs};
