//! The names that Knative derives from a revision's name.

use md5::{Digest, Md5};

/// The longest name of a Service, and the longest that Kubernetes generates for a pod. It is the limit of a DNS label.
const NAME_LEN_MAX: usize = 63;
/// The length of an MD5 digest in hexadecimal.
const DIGEST_LEN: usize = 32;
/// The number of random characters at the end of a pod's name.
const RANDOM_LEN: usize = 5;

/// Returns the name of the Service that selects a revision's pods. As in Knative, a name that would
/// be too long is truncated and made unique with its MD5 digest.
pub fn private_service(revision: &str) -> String {
    child_name(revision, "-private")
}

/// Returns the name of an object that belongs to a revision: the revision's name, shortened if needed, and `suffix`.
fn child_name(revision: &str, suffix: &str) -> String {
    if revision.len() + suffix.len() <= NAME_LEN_MAX {
        return format!("{revision}{suffix}");
    }
    let mut kept_len = NAME_LEN_MAX - suffix.len() - DIGEST_LEN;
    while !revision.is_char_boundary(kept_len) {
        kept_len -= 1;
    }
    let digest = u128::from_be_bytes(Md5::digest(revision).into());
    format!("{}{digest:032x}{suffix}", &revision[..kept_len])
}

/// Returns whether Kubernetes could have given this name to a pod of the revision's Deployment.
///
/// Such a name is `DEPLOYMENT-HASH-`, truncated to 58 characters, followed by five random characters.
pub fn is_pod_of(pod: &str, revision: &str) -> bool {
    let Some(base) = pod.get(..pod.len().saturating_sub(RANDOM_LEN)) else { return false };
    let prefix = child_name(revision, "-deployment") + "-";
    let may_be_truncated = pod.len() == NAME_LEN_MAX;
    let Some(after_prefix) = base.strip_prefix(&prefix) else {
        // The truncation may have cut into `DEPLOYMENT-`.
        return may_be_truncated && prefix.starts_with(base);
    };
    match after_prefix.strip_suffix('-') {
        Some(hash) => !hash.contains('-'),
        // The truncation may have cut into `HASH-`.
        None => may_be_truncated && !after_prefix.contains('-'),
    }
}

/// Returns the `Host` of direct requests to pods when the mesh routes them (`enable-mesh-pod-addressability`).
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
            let base = child_name(&revision, "-deployment") + "-6b5649f94f-";
            let pod = format!("{}pxnfn", &base[..58]);
            assert!(is_pod_of(&pod, &revision) && !is_pod_of(&pod, &revision[1..]), "{pod}");
        }
    }

    #[test]
    fn the_host_for_single_pods_is_that_of_the_private_service() {
        assert_eq!(passthrough_host("hello-00001", "demo"), "hello-00001-private.demo");
    }
}
