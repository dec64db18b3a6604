//! Maps each bucket of revisions to the replica that owns it.

use model::revision::RevisionId;
use policy::sharding::own;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The replica that owns a bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Owner {
    /// This replica.
    Here,
    /// Another replica, with the addresses (`HOST:PORT`) to try in order. The pod's address comes first. The bucket's
    /// address follows, because a mesh may block the pod's.
    At(Vec<String>),
}

/// The owners of all buckets. If there are no buckets, this replica owns every revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Owners {
    /// The owner by bucket name, or `None` while the bucket has no owner.
    buckets: BTreeMap<Arc<str>, Option<Owner>>,
}

impl Owners {
    /// Builds the table from bucket names and their owners.
    pub fn new(buckets: impl IntoIterator<Item = (Arc<str>, Option<Owner>)>) -> Owners {
        Owners { buckets: buckets.into_iter().collect() }
    }

    /// Returns the name of a revision's bucket, or `None` if there are no buckets.
    pub fn bucket_of(&self, revision: &RevisionId) -> Option<&Arc<str>> {
        if self.buckets.len() < 2 {
            return self.buckets.keys().next();
        }
        let name = own::bucket_of(revision, self.buckets.keys().map(Arc::as_ref))?;
        let (shared_name, _owner) = self.buckets.get_key_value(name)?;
        Some(shared_name)
    }

    /// Returns the owner of a bucket, or `None` if the bucket is unknown or has no owner.
    pub fn of(&self, bucket: &str) -> Option<&Owner> {
        self.buckets.get(bucket)?.as_ref()
    }

    /// Returns whether this replica owns a revision.
    pub fn are_here(&self, revision: &RevisionId) -> bool {
        self.bucket_of(revision).is_none_or(|bucket| self.is_owned_here(bucket))
    }

    pub(super) fn is_owned_here(&self, bucket: &str) -> bool {
        self.of(bucket) == Some(&Owner::Here)
    }

    /// Returns whether the first label of `host` names a bucket that this replica does not own.
    pub(crate) fn is_remote_bucket_host(&self, host: &str) -> bool {
        if self.buckets.is_empty() {
            return false;
        }
        own::bucket_in_host(host).is_some_and(|bucket| !self.is_owned_here(bucket))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn two() -> Owners {
        let there = Owner::At(vec!["10.0.0.2:8080".into()]);
        Owners::new([
            ("autoscaler-bucket-00-of-02".into(), Some(Owner::Here)),
            ("autoscaler-bucket-01-of-02".into(), Some(there)),
        ])
    }

    #[test]
    fn revisions_spread_over_the_buckets_and_stay_where_they_are() {
        let owners = two();
        let ids: Vec<_> = (0..1000).map(|n| RevisionId::new("ns", format!("rev-{n}"))).collect();
        let here = ids.iter().filter(|id| owners.are_here(id)).count();
        assert!((300..700).contains(&here), "{here}");
        assert!(ids.iter().all(|id| owners.bucket_of(id) == two().bucket_of(id)));
        assert!(ids.iter().all(|id| Owners::default().are_here(id)), "without buckets all are here");
    }

    #[test]
    fn hosts_of_other_buckets_are_known_and_no_other_host_is() {
        let owners = two();
        for (host, another) in [
            ("autoscaler-bucket-01-of-02.ns", true),
            ("autoscaler-bucket-00-of-02.ns:8080", false),
            ("autoscaler-bucket-00-of-02", false),
            ("autoscaler-bucket-00-of-02:8080", true),
            ("autoscaler.ns", false),
            ("", false),
        ] {
            assert_eq!(owners.is_remote_bucket_host(host), another, "{host}");
            assert!(!Owners::default().is_remote_bucket_host(host));
        }
    }
}
