//! Messages of KEDA's external scaler protocol: `externalscaler/externalscaler.proto`.

include!("generated/externalscaler.rs");
