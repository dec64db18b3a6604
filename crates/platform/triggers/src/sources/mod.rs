//! The trigger types. A [`Query`] is what the metadata asks for, [`Settings`] add the address and the
//! credentials, and a [`Source`] can be read.

pub(crate) mod cron;
pub(crate) mod external;
mod http;
mod metrics_api;
mod prometheus;
mod redis_backlog;
mod redis_server;

use crate::failure::Failure;
use crate::fields::Fields;
use crate::network::Network;
use crate::trigger::Invalid;
use jiff::Timestamp;
use metrics_api::Location;
use redis_backlog::Backlog;

/// The result of one poll.
#[derive(Clone, Copy)]
pub(crate) struct Sample {
    pub(crate) value: f64,
    pub(crate) target: f64,
    pub(crate) active: bool,
}

/// The value that one pod handles, and the value above which a trigger is active.
#[derive(Clone, Copy)]
pub(crate) struct Thresholds {
    target: f64,
    activation: f64,
}

pub(crate) enum Query {
    Prometheus(prometheus::Query, Thresholds),
    MetricsApi(Location, Thresholds),
    Redis(Backlog, Thresholds),
    Cron(cron::Cron),
    External { push: bool },
}

pub(crate) enum Settings {
    Prometheus(prometheus::Query, Thresholds, http::Request),
    MetricsApi(Location, Thresholds, http::Request),
    Redis(Backlog, Thresholds, redis_server::Settings),
    Cron(cron::Cron),
    External(external::Settings),
}

pub(crate) enum Source {
    Prometheus(prometheus::Query, Thresholds, http::Endpoint),
    MetricsApi(Location, Thresholds, http::Endpoint),
    Redis(Backlog, Thresholds, redis_server::Server),
    Cron(cron::Cron),
    External(external::Scaler),
}

impl Query {
    pub(crate) fn new(kind: &str, fields: Fields<'_>) -> Result<Query, Invalid> {
        let thresholds = |target: f64, activation: &str| {
            fields.number(activation).map(|activation| Thresholds { target, activation: activation.unwrap_or(0.0) })
        };
        Ok(match kind {
            "prometheus" => Query::Prometheus(
                prometheus::Query::new(fields)?,
                thresholds(fields.target("threshold", None)?, "activationThreshold")?,
            ),
            "metrics-api" => Query::MetricsApi(
                Location::new(fields)?,
                thresholds(fields.target("targetValue", None)?, "activationTargetValue")?,
            ),
            "redis" => {
                let (backlog, target) = Backlog::of_list(fields)?;
                Query::Redis(backlog, thresholds(target, "activationListLength")?)
            }
            "redis-streams" => {
                let (backlog, target) = Backlog::of_stream(fields)?;
                Query::Redis(backlog, thresholds(target, "activationLagCount")?)
            }
            "cron" => Query::Cron(cron::Cron::new(fields)?),
            "external" => Query::External { push: false },
            "external-push" => Query::External { push: true },
            _ => {
                let problem = format!(
                    "`{:.40}` is not built in; the types are prometheus, redis, redis-streams, cron, metrics-api, \
                    external, external-push, cpu and memory. For others, use a KEDA ScaledObject with \
                    Zeroscale's external scaler (docs/moving/keda.md#keda-calls-zeroscale)",
                    kind.escape_debug().to_string()
                );
                return Err(Invalid::new("type", problem));
            }
        })
    }

    pub(crate) fn settings(&self, fields: Fields<'_>) -> Result<Settings, Invalid> {
        Ok(match self {
            Query::Prometheus(query, limits) => Settings::Prometheus(query.clone(), *limits, query.request(fields)?),
            Query::MetricsApi(at, limits) => {
                Settings::MetricsApi(at.clone(), *limits, http::Request::new(fields, "url")?)
            }
            Query::Redis(what, limits) => Settings::Redis(what.clone(), *limits, redis_server::Settings::new(fields)?),
            Query::Cron(cron) => Settings::Cron(cron.clone()),
            Query::External { .. } => Settings::External(external::Settings::new(fields)?),
        })
    }
}

impl Settings {
    /// What the server could echo and must not be shown.
    pub(crate) fn secrets(&self) -> Vec<String> {
        match self {
            Settings::Prometheus(.., request) | Settings::MetricsApi(.., request) => request.secrets.clone(),
            Settings::Redis(.., server) => server.secrets(),
            Settings::Cron(_) => Vec::new(),
            Settings::External(scaler) => scaler.secrets(),
        }
    }

    /// Sets up the client. It connects when it is first read.
    pub(crate) async fn open(self, network: Network, namespace: &str, name: &str) -> Result<Source, Failure> {
        Ok(match self {
            Settings::Prometheus(query, limits, request) => {
                Source::Prometheus(query, limits, request.open(network).await?)
            }
            Settings::MetricsApi(at, limits, request) => Source::MetricsApi(at, limits, request.open(network).await?),
            Settings::Redis(what, limits, server) => Source::Redis(what, limits, server.open(network).await?),
            Settings::Cron(cron) => Source::Cron(cron),
            Settings::External(scaler) => Source::External(scaler.open(network, namespace, name).await?),
        })
    }
}

impl Source {
    pub(crate) async fn read(&self) -> Result<Sample, Failure> {
        match self {
            Source::Prometheus(query, limits, endpoint) => limits.sample(query.read(endpoint).await?),
            Source::MetricsApi(location, limits, endpoint) => limits.sample(location.read(endpoint).await?),
            Source::Redis(backlog, limits, server) => {
                limits.sample(server.run(|redis| backlog.count(redis)).await? as f64)
            }
            Source::Cron(cron::Cron { window, replicas }) => {
                let active = window.contains(Timestamp::now());
                Ok(Sample { value: if active { f64::from(*replicas) } else { 0.0 }, target: 1.0, active })
            }
            Source::External(scaler) => scaler.read().await,
        }
    }
}

impl Thresholds {
    fn sample(self, value: f64) -> Result<Sample, Failure> {
        if !value.is_finite() {
            return Err(Failure::new(format!("the value is {value}")));
        }
        // A difference or a derivative can be negative, and then asks for no pods.
        Ok(Sample { value: value.max(0.0), target: self.target, active: value > self.activation })
    }
}
