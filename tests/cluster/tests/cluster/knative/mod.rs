//! Our programs in Knative's place. The objects in `tests/vectors/knative-cluster` stand in for
//! what Knative's controller creates.

mod activator;
mod autoscaler;
mod installation;
mod recording;
