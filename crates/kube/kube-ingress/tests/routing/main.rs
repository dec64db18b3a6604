//! From objects to routes, without a cluster.

mod annotations;
mod gateway;
mod knative;
mod moving;
mod objects;
mod shop;
mod tenants;
mod unknown;
