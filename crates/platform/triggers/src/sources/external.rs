//! `external` and `external-push`: a gRPC server that implements KEDA's `ExternalScaler`.

use super::Sample;
use crate::credentials::FROM_ENV;
use crate::failure::Failure;
use crate::fields::{Fields, invalid};
use crate::grpc::external_scaler_client::ExternalScalerClient;
use crate::network::{self, Network};
use crate::trigger::Invalid;
use http::Uri;
use hyper_util::rt::TokioIo;
use proto::externalscaler::{GetMetricsRequest, IsActiveResponse, ScaledObjectRef};
use runtime::tls::client::InMemory;
use std::collections::HashMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};
use tonic::{Status, Streaming};

const ADDRESS: &str = "scalerAddress";
const TLS_KEYS: [&str; 3] = ["caCert", "tlsClientCert", "tlsClientKey"];
const MESSAGE_MAX: usize = 64 << 10;
const METRICS_MAX: usize = 16;
/// Detects a dead peer under an open stream. gRPC servers disconnect clients that ping more often than
/// every five minutes.
const PING_INTERVAL: Duration = Duration::from_secs(6 * 60);

/// A scaler's address, and the metadata to send to it.
pub(crate) struct Settings {
    uri: Uri,
    tls: Option<InMemory>,
    metadata: HashMap<String, String>,
}

pub(crate) struct Scaler {
    client: ExternalScalerClient<Channel>,
    object: ScaledObjectRef,
}

impl Settings {
    pub(super) fn new(fields: Fields<'_>) -> Result<Settings, Invalid> {
        let address = fields.parameter(ADDRESS)?.ok_or_else(|| invalid(ADDRESS, "is required"))?.trim();
        let (scheme, authority) = address.split_once("://").unwrap_or(("dns", address));
        let uri = format!("http://{}", authority.trim_matches('/')).parse::<Uri>().ok().filter(|uri| {
            let known = matches!(scheme, "dns" | "passthrough" | "http" | "https");
            known && uri.port().is_some() && uri.path() == "/" && !authority.contains('@')
        });
        let uri = uri.ok_or_else(|| invalid(ADDRESS, "must have the form host:port"))?;
        let tls = network::tls_settings(fields, TLS_KEYS)?;
        let secure = fields.flag("enableTLS")? || scheme == "https" || network::has_certificates(&tls);

        // As in KEDA, a `…FromEnv` key is sent with its variable's value, or not at all if that is empty.
        let literal = fields.metadata.iter().filter(|(key, _)| !key.ends_with(FROM_ENV));
        let variables = fields.resolved.variables.iter().filter(|(_, value)| !value.is_empty());
        let metadata = literal.chain(variables).filter(|(key, _)| !TLS_KEYS.contains(&key.trim_end_matches(FROM_ENV)));
        let metadata = metadata.map(|(key, value)| (key.clone(), value.clone())).collect();
        Ok(Settings { uri, tls: secure.then_some(tls), metadata })
    }

    /// Only the scaler knows which of its keys are credentials, so all values count.
    pub(super) fn secrets(&self) -> Vec<String> {
        let own = [ADDRESS, "enableTLS", "unsafeSsl"];
        self.metadata.iter().filter(|(key, _)| !own.contains(&key.as_str())).map(|(_, value)| value.clone()).collect()
    }

    pub(super) async fn open(self, network: Network, namespace: &str, name: &str) -> Result<Scaler, Failure> {
        let mut endpoint = Endpoint::from(self.uri.clone()).http2_keep_alive_interval(PING_INTERVAL);
        let mut tls = None;
        if let Some(settings) = self.tls {
            let mut config = network::tls_config(settings).await?;
            config.alpn_protocols = vec![b"h2".to_vec()];
            tls = Some(Arc::new(config));
            let mut origin = self.uri.into_parts();
            origin.scheme = Some(http::uri::Scheme::HTTPS);
            endpoint = endpoint.origin(Uri::from_parts(origin).map_err(|_| Failure::new("invalid scalerAddress"))?);
        }
        let channel = endpoint.connect_with_connector_lazy(tower::service_fn(move |uri: Uri| {
            let tls = tls.clone();
            let network = network.clone();
            async move {
                let host = uri.host().unwrap_or_default();
                let port = uri.port_u16().unwrap_or_default();
                network.connect(host, port, tls).await.map(TokioIo::new)
            }
        }));
        let object =
            ScaledObjectRef { name: name.to_owned(), namespace: namespace.to_owned(), scaler_metadata: self.metadata };
        Ok(Scaler { client: ExternalScalerClient::new(channel).max_decoding_message_size(MESSAGE_MAX), object })
    }
}

impl Scaler {
    /// Calls the scaler in KEDA's order. Of several metrics, the one that needs the most pods is returned.
    pub(super) async fn read(&self) -> Result<Sample, Failure> {
        let mut client = self.client.clone();
        let specs = client.get_metric_spec(self.object.clone()).await.map_err(failed("GetMetricSpec"))?.into_inner();
        if !(1..=METRICS_MAX).contains(&specs.metric_specs.len()) {
            return Err(Failure::new(format!("GetMetricSpec must return 1 to {METRICS_MAX} metrics")));
        }
        let mut largest = Sample { value: 0.0, target: 1.0, active: false };
        for spec in specs.metric_specs {
            let target = number(spec.target_size_float, spec.target_size).filter(|&target| target > 0.0);
            let target = target.ok_or_else(|| Failure::new("GetMetricSpec returned a target that is not positive"))?;
            let request =
                GetMetricsRequest { scaled_object_ref: Some(self.object.clone()), metric_name: spec.metric_name };
            let values = client.get_metrics(request).await.map_err(failed("GetMetrics"))?.into_inner().metric_values;
            if values.is_empty() {
                return Err(Failure::new("GetMetrics returned no value"));
            }
            let sum: Option<f64> = values.iter().map(|one| number(one.metric_value_float, one.metric_value)).sum();
            let value = sum.ok_or_else(|| Failure::new("GetMetrics returned NaN, infinity or a negative value"))?;
            if value / target >= largest.value / largest.target {
                largest = Sample { value, target, ..largest };
            }
        }
        let active = client.is_active(self.object.clone()).await.map_err(failed("IsActive"))?.into_inner().result;
        Ok(Sample { active, ..largest })
    }

    pub(crate) async fn stream_is_active(&self) -> Result<Streaming<IsActiveResponse>, Failure> {
        let response = self.client.clone().stream_is_active(self.object.clone()).await;
        Ok(response.map_err(failed("StreamIsActive"))?.into_inner())
    }
}

/// The protocol has each number twice, and the float wins if it is positive.
fn number(float: f64, integer: i64) -> Option<f64> {
    match (float, integer) {
        _ if !float.is_finite() => None,
        _ if float > 0.0 => Some(float),
        (_, 1..) | (0.0, 0) => Some(integer as f64),
        _ => None,
    }
}

pub(crate) fn failed(method: &str) -> impl Fn(Status) -> Failure {
    move |status| match status.source() {
        Some(cause) => Failure::caused_by(&format!("{method} failed"), cause),
        None => Failure::quoting(format!("{method} failed with {:?}", status.code()), status.message()),
    }
}
