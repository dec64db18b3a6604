//! What the autoscaler tells a sidecar of the other pods: `zeroscale/v1/balance.proto`.

include!("generated/balance.rs");
