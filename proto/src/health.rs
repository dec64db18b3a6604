//! The gRPC health check: `grpc/health/v1/health.proto`.

pub use health_check_response::ServingStatus;

/// The path of the `Check` call.
pub const CHECK: &str = "/grpc.health.v1.Health/Check";

include!("generated/health.rs");

impl ServingStatus {
    /// A status's name in the protocol, or its number if it is unknown.
    pub fn name(status: i32) -> String {
        ServingStatus::try_from(status).map_or_else(|_| status.to_string(), |known| known.as_str_name().to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_are_those_of_the_protocol() {
        let request = HealthCheckRequest { service: "svc.X".to_owned() };
        assert_eq!(crate::encode(&request), b"\x0a\x05svc.X");
        let response: HealthCheckResponse = crate::decode(b"\x08\x02", 16).unwrap();
        assert_eq!(ServingStatus::name(response.status), "NOT_SERVING");
        assert_eq!(ServingStatus::name(77), "77");
    }
}
