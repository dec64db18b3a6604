//! The times of the autoscalers' leader election.

use knative::config::ElectionConfig;
use model::duration;
use runtime::config::env::Env;
use std::time::Duration;

const LEASE_DURATION: &str = "ZEROSCALE_LEADER_LEASE_DURATION";
const RENEW_DEADLINE: &str = "ZEROSCALE_LEADER_RENEW_DEADLINE";
const RETRY_PERIOD: &str = "ZEROSCALE_LEADER_RETRY_PERIOD";
/// Nothing wakes for this long after the loss of a leader.
const TIME_MAX: Duration = Duration::from_secs(3600);

/// The chart value `leaderElection`. The defaults are those of Kubernetes' own controllers.
#[derive(Clone, Copy, Debug)]
pub struct Election(pub ElectionConfig);

impl Default for Election {
    fn default() -> Election {
        Election(ElectionConfig {
            buckets: 1,
            lease_duration: Duration::from_secs(15),
            renew_deadline: Duration::from_secs(10),
            retry_period: Duration::from_secs(2),
        })
    }
}

impl Election {
    /// From the environment; errors are collected in `env`.
    pub(crate) fn read(env: &mut Env) -> Election {
        let Election(default) = Election::default();
        let config = ElectionConfig {
            lease_duration: env.own(LEASE_DURATION, time).unwrap_or(default.lease_duration),
            renew_deadline: env.own(RENEW_DEADLINE, time).unwrap_or(default.renew_deadline),
            retry_period: env.own(RETRY_PERIOD, time).unwrap_or(default.retry_period),
            ..default
        };
        if config.checked().is_err() {
            let retry = duration::text(config.retry_period);
            let renew = duration::text(config.renew_deadline);
            let lease = duration::text(config.lease_duration);
            env.fault(format!(
                "the chart value leaderElection: expected {RETRY_PERIOD} ({retry}) < {RENEW_DEADLINE} ({renew}) \
                 < {LEASE_DURATION} ({lease})"
            ));
        }
        Election(config)
    }
}

fn time(text: &str) -> Result<Duration, String> {
    let time = duration::parse(text)?;
    if time.is_zero() || time > TIME_MAX {
        return Err(format!("must be above 0 and at most {}", duration::text(TIME_MAX)));
    }
    Ok(time)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(variables: &[(&str, &str)]) -> Result<[u64; 3], String> {
        let mut env = Env::new(variables.iter().map(|(name, value)| (name.into(), value.into())));
        let Election(config) = Election::read(&mut env);
        let seconds = [config.lease_duration, config.renew_deadline, config.retry_period].map(|time| time.as_secs());
        env.finish(seconds).map_err(|errors| errors.to_string())
    }

    #[test]
    fn each_time_has_a_default_and_can_be_set() {
        assert_eq!(read(&[]), Ok([15, 10, 2]));
        assert_eq!(read(&[(LEASE_DURATION, "5s"), (RENEW_DEADLINE, "4s"), (RETRY_PERIOD, "1s")]), Ok([5, 4, 1]));
    }

    #[test]
    fn a_time_that_is_invalid_or_out_of_order_is_named() {
        for (name, value) in [
            (LEASE_DURATION, "10s"),
            (LEASE_DURATION, "2h"),
            (RENEW_DEADLINE, "15s"),
            (RENEW_DEADLINE, "soon"),
            (RETRY_PERIOD, "10s"),
            (RETRY_PERIOD, "0s"),
        ] {
            assert!(read(&[(name, value)]).unwrap_err().contains(name), "{name}={value}");
        }
    }
}
