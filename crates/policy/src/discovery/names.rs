//! The names that Knative derives from a revision's name.

use md5::{Digest, Md5};

/// Longest Service name, which is a DNS label.
const LONGEST: usize = 63;

const PRIVATE: &str = "-private";

/// Name of the Service that selects a revision's pods. As in Knative, a name that would be too long
/// is truncated and made unique with its MD5 digest.
pub fn private_service(revision: &str) -> String {
    child(revision, PRIVATE)
}

fn child(revision: &str, suffix: &str) -> String {
    const DIGEST: usize = 32;
    if revision.len() + suffix.len() <= LONGEST {
        return format!("{revision}{suffix}");
    }
    let mut kept = LONGEST - suffix.len() - DIGEST;
    while !revision.is_char_boundary(kept) {
        kept -= 1;
    }
    let digest = u128::from_be_bytes(Md5::digest(revision).into());
    format!("{}{digest:032x}{suffix}", &revision[..kept])
}

/// Whether Kubernetes could have given this name to a pod of the revision's Deployment:
/// `DEPLOYMENT-HASH-`, cut off after 58 characters, and five random ones.
pub fn is_pod_of(pod: &str, revision: &str) -> bool {
    const RANDOM: usize = 5;
    let Some(base) = pod.get(..pod.len().saturating_sub(RANDOM)) else { return false };
    let prefix = child(revision, "-deployment") + "-";
    let is_cut = pod.len() == LONGEST;
    match base.strip_prefix(&prefix) {
        Some(hash) => hash.strip_suffix('-').or(is_cut.then_some(hash)).is_some_and(|hash| !hash.contains('-')),
        None => is_cut && prefix.starts_with(base),
    }
}

/// The `Host` of direct requests to pods when the mesh routes them (`enable-mesh-pod-addressability`).
pub fn passthrough_host(revision: &str, namespace: &str) -> String {
    format!("{}.{namespace}", private_service(revision))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_name_is_truncated_and_ends_in_its_digest() {
        assert_eq!(private_service("rev"), "rev-private");
        let fits = "a".repeat(55);
        let long = "a".repeat(56);
        assert_eq!(private_service(&fits), format!("{fits}-private"));
        let name = private_service(&long);
        assert_eq!((name.len(), &name[..23], &name[55..]), (63, &long[..23], "-private"));
        assert_eq!(&name[23..55], "3b0c8ac703f828b04c6c197006d17218");
        assert_ne!(name, private_service(&"a".repeat(57)));
        assert_eq!(private_service(&"é".repeat(40)).len(), 62, "no letter is cut in two");
    }

    #[test]
    fn a_pod_name_belongs_to_one_revision() {
        assert!(is_pod_of("web-deployment-6b5649f94f-pxnfn", "web"));
        for other in ["web-deployment-x-deployment-6b5649f94f-pxnfn", "web-deployment-pxnfn", "web", "", "ééééé"] {
            assert!(!is_pod_of(other, "web"), "{other}");
        }
        for length in [35, 40, 46, 52, 63] {
            let revision = "a".repeat(length);
            let base = child(&revision, "-deployment") + "-6b5649f94f-";
            let pod = format!("{}pxnfn", &base[..58]);
            assert!(is_pod_of(&pod, &revision) && !is_pod_of(&pod, &revision[1..]), "{pod}");
        }
    }

    #[test]
    fn the_host_for_single_pods_is_that_of_the_private_service() {
        assert_eq!(passthrough_host("hello-00001", "demo"), "hello-00001-private.demo");
    }
}
