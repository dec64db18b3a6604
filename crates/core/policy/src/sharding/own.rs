//! Shards revisions among autoscaler replicas.
//!
//! Revisions are grouped into *buckets* by a hash of `namespace/name`. The replica that holds a
//! bucket's Kubernetes Lease owns the revisions in that bucket.

use crate::sharding::subset;
use model::revision::RevisionId;

/// The prefix of bucket names and of their host names.
const PREFIX: &str = "autoscaler-bucket";

/// Returns the names of `count` buckets, in order: `autoscaler-bucket-00-of-02`, and so on.
pub fn bucket_names(count: u32) -> Vec<String> {
    (0..count).map(|ordinal| format!("{PREFIX}-{ordinal:02}-of-{count:02}")).collect()
}

/// Returns the bucket that a revision belongs to, or `None` if there are no buckets.
///
/// The result does not depend on the order of the names.
pub fn bucket_of<'a>(revision: &RevisionId, buckets: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    // The hash ring that chooses a revision's activators also chooses its one bucket.
    subset::choose(buckets, &revision.to_string(), 1).into_iter().next()
}

/// Returns whether the host name `host` addresses the owner of one bucket, rather than any replica.
pub fn is_bucket_host(host: &str) -> bool {
    host.starts_with(PREFIX)
}

/// Returns the bucket name in a bucket's host, which is the text before the first dot. If the host has a port but no
/// dot, the result includes the port, and so matches no bucket.
pub fn bucket_in_host(host: &str) -> Option<&str> {
    if !is_bucket_host(host) {
        return None;
    }
    host.split('.').next()
}

/// The replica that holds a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holder<'a> {
    pub pod: &'a str,
    pub ip: &'a str,
}

impl<'a> Holder<'a> {
    /// Parses a lease's `holderIdentity`, which has the form `<pod>_<ip>`.
    pub fn parse(identity: &'a str) -> Option<Holder<'a>> {
        let (pod, ip) = identity.split_once('_')?;
        Some(Holder { pod, ip })
    }

    /// Formats the holder as a lease's `holderIdentity`.
    pub fn identity(&self) -> String {
        format!("{}_{}", self.pod, self.ip)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_has_one_bucket_whatever_the_order_of_the_names() {
        let names = bucket_names(7);
        assert_eq!(
            (names[0].as_str(), names[6].as_str()),
            ("autoscaler-bucket-00-of-07", "autoscaler-bucket-06-of-07")
        );
        let revision = RevisionId::new("ns-36", "rev-14489");
        let forwards = bucket_of(&revision, names.iter().map(String::as_str));
        let backwards = bucket_of(&revision, names.iter().rev().map(String::as_str));
        assert_eq!((forwards, backwards), (Some(names[6].as_str()), forwards));
        assert_eq!(bucket_of(&revision, []), None);
    }

    #[test]
    fn a_host_names_a_bucket_up_to_its_first_dot() {
        let host = "autoscaler-bucket-00-of-02.knative-serving.svc.cluster.local:8080";
        assert_eq!(bucket_in_host(host), Some("autoscaler-bucket-00-of-02"));
        assert_eq!(bucket_in_host("autoscaler-bucket-00-of-02:8080"), Some("autoscaler-bucket-00-of-02:8080"));
        assert_eq!(bucket_in_host("autoscaler.knative-serving.svc.cluster.local"), None);
    }

    #[test]
    fn a_holder_is_read_as_it_is_written() {
        let holder = Holder { pod: "autoscaler-abc", ip: "10.0.0.1" };
        assert_eq!(Holder::parse(&holder.identity()), Some(holder));
        assert_eq!(Holder::parse("nobody"), None);
    }
}
