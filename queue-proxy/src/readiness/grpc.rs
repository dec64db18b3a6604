//! gRPC's health check.

use super::attempt::{ProbeError, connect};
use super::get::PROBE_USER_AGENT;
use super::spec::Target;
use http_proxy::protocol::grpc::{self, Call, CallError};
use proto::health::{CHECK, HealthCheckRequest, HealthCheckResponse, ServingStatus};
use std::time::Duration;
use tokio::net::TcpStream;

/// The size limit of a response. A valid response has two bytes.
const RESPONSE_BYTES_MAX: usize = 4096;
/// The gRPC status of a server without a health service.
const UNIMPLEMENTED: u32 = 12;

/// Checks once, and passes if the status is `SERVING`.
pub(super) async fn check(target: &Target, service: &str, timeout: Duration) -> Result<(), ProbeError> {
    let stream = connect(target).await.map_err(ProbeError::Connect)?;
    call(stream, target, service, timeout).await.map_err(ProbeError::Failed)
}

async fn call(stream: TcpStream, target: &Target, service: &str, timeout: Duration) -> Result<(), String> {
    let message = proto::encode(&HealthCheckRequest { service: service.to_owned() });
    let call = Call {
        authority: &target.authority(),
        path: CHECK,
        user_agent: PROBE_USER_AGENT,
        fields: &[],
        message: &message,
        timeout,
        answer_max: RESPONSE_BYTES_MAX,
    };
    let response = grpc::unary(stream, &call).await.map_err(|error| match error {
        CallError::Status { code: UNIMPLEMENTED, message } => format!(
            "this server does not implement the grpc health protocol (grpc.health.v1.Health) \
             rpc error: code = Unimplemented desc = {message}"
        ),
        error => format!("grpc health check failed: {error}"),
    })?;
    let response: HealthCheckResponse =
        proto::decode(&response, RESPONSE_BYTES_MAX).map_err(|error| format!("grpc health check failed: {error}"))?;
    if response.status == ServingStatus::Serving as i32 {
        return Ok(());
    }
    Err(format!("service unhealthy (responded with \"{}\")", ServingStatus::name(response.status)))
}
