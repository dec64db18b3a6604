//! What the command and both servers know of Kubernetes.
//!
//! | job | module |
//! | --- | --- |
//! | the `ScaledService` resource | [`resource`], [`names`] |
//! | calls to the API server | [`client`] |
//! | watched objects | [`watch`], [`cache`], [`changes`], [`pod`] |
//! | sidecar injection | [`inject`] |
//! | Deployments and StatefulSets, and the trial of their templates | [`workload`] |
//! | what ingresses, load balancers and meshes need | [`vendors`] |
//! | the command's own calls | [`forward`], [`wake`] |

pub mod annotations;
pub mod cache;
pub mod changes;
pub mod client;
pub mod forward;
pub mod hash;
pub mod inject;
pub mod name;
pub mod names;
pub mod pod;
pub mod resource;
pub mod selector;
pub mod vendors;
pub mod wake;
pub mod watch;
pub mod workload;
