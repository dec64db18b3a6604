//! Which traces are recorded.

use runtime::telemetry::trace_context::{Context, TraceId};

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Sampler {
    #[default]
    Never,
    /// Samples everything, ignoring the parent.
    Always,
    /// Samples by trace ID, ignoring the parent. The value is the ratio times 2^63.
    Share(u64),
    /// Follows the parent, and samples root spans by trace ID.
    FollowShare(u64),
    /// Follows the parent, and samples all root spans.
    FollowAlways,
    /// Follows the parent, and samples no root span.
    FollowNever,
}

/// 2^63: like OpenTelemetry's sampler, the ratio uses 63 bits of the trace ID.
const IDS: f64 = 9_223_372_036_854_775_808.0;

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the rate lies between 0 and 1")]
fn share(rate: f64) -> u64 {
    (rate.clamp(0.0, 1.0) * IDS) as u64
}

impl Sampler {
    /// The sampler for `OBSERVABILITY_CONFIG`'s rate. Out-of-range values are clamped.
    pub(crate) fn rate(rate: f64) -> Sampler {
        if rate >= 1.0 {
            Sampler::Always
        } else if rate > 0.0 {
            Sampler::FollowShare(share(rate))
        } else {
            Sampler::Never
        }
    }

    /// The sampler that `OTEL_TRACES_SAMPLER` names.
    pub(crate) fn named(name: &str, rate: f64) -> Option<Sampler> {
        Some(match name {
            "always_on" => Sampler::Always,
            "always_off" => Sampler::Never,
            "traceidratio" => Sampler::Share(share(rate)),
            "parentbased_always_on" => Sampler::FollowAlways,
            "parentbased_always_off" => Sampler::FollowNever,
            "parentbased_traceidratio" => Sampler::FollowShare(share(rate)),
            _ => return None,
        })
    }

    /// Whether to sample this trace.
    pub(super) fn decides(self, parent: Option<&Context>, trace: &TraceId) -> bool {
        let followed = parent.map(Context::is_sampled);
        match self {
            Sampler::Never => false,
            Sampler::Always => true,
            Sampler::Share(share) => within(trace, share),
            Sampler::FollowShare(share) => followed.unwrap_or_else(|| within(trace, share)),
            Sampler::FollowAlways => followed.unwrap_or(true),
            Sampler::FollowNever => followed.unwrap_or(false),
        }
    }
}

fn within(trace: &TraceId, share: u64) -> bool {
    let [.., a, b, c, d, e, f, g, h] = *trace;
    u64::from_be_bytes([a, b, c, d, e, f, g, h]) >> 1 < share
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parent(flags: &str) -> Context {
        Context::parse(format!("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-{flags}").as_bytes()).unwrap()
    }

    #[test]
    fn a_share_goes_by_the_id_and_by_the_parent_first() {
        let half = Sampler::rate(0.5);
        let low = [0x10; 16];
        let high = [0xf0; 16];
        assert!(half.decides(None, &low) && !half.decides(None, &high));
        assert!(half.decides(Some(&parent("01")), &high));
        assert!(!half.decides(Some(&parent("00")), &low));
    }

    #[test]
    fn always_and_never_ignore_the_parent() {
        assert!(Sampler::rate(1.0).decides(Some(&parent("00")), &[1; 16]));
        assert!(!Sampler::rate(0.0).decides(Some(&parent("01")), &[1; 16]));
        assert_eq!(Sampler::rate(f64::NAN), Sampler::Never);
    }
}
