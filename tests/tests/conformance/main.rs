//! Our behaviour compared with recordings of Knative's.

mod activator_http;
mod cluster_sim;
mod knative_objects;
mod queue_proxy_cases;
mod vectors;
