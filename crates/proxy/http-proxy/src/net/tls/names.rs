//! Cipher suites and curves, by the names that Knative accepts.
//!
//! A name that Knative knows but this build lacks is skipped as long as others remain, because the list is often
//! cluster-wide. An unknown name is an error.

use super::Version;
use rustls::crypto::{SupportedKxGroup, ring};
use rustls::{NamedGroup, SupportedCipherSuite};

/// Knative's suites that this build lacks: those without forward secrecy or authenticated encryption.
const SUITES_ELSEWHERE: [&str; 16] = [
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_RSA_WITH_RC4_128_SHA",
];

/// The TLS 1.3 suites, which are not configurable.
const SUITES_13: [&str; 3] = ["TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"];

const CURVES: [(&str, NamedGroup); 5] = [
    ("X25519", NamedGroup::X25519),
    ("P-256", NamedGroup::secp256r1),
    ("CurveP256", NamedGroup::secp256r1),
    ("P-384", NamedGroup::secp384r1),
    ("CurveP384", NamedGroup::secp384r1),
];

/// Knative's curves that this build lacks.
const CURVES_ELSEWHERE: [&str; 3] = ["P-521", "CurveP521", "X25519MLKEM768"];

/// The result of resolving a list of names.
#[derive(Clone, Debug)]
pub(crate) struct Chosen<T> {
    /// The supported entries.
    pub(crate) found: Vec<T>,
    /// Valid names that this build does not support.
    pub(crate) missing: Vec<String>,
}

/// Suites for the versions from `min` to `max`; an empty list means all.
///
/// # Errors
/// If a name is unknown, or no supported one remains.
pub(crate) fn suites(names: &[String], min: Version, max: Version) -> Result<Chosen<SupportedCipherSuite>, String> {
    let mut chosen = Chosen { found: Vec::new(), missing: Vec::new() };
    let own = |suite: &&SupportedCipherSuite| suite.tls13().is_none();
    for name in names {
        let known = ring::ALL_CIPHER_SUITES.iter().filter(own).find(|suite| suite.suite().as_str() == Some(name));
        match known {
            Some(suite) if chosen.found.contains(suite) => {}
            Some(suite) => chosen.found.push(*suite),
            None if SUITES_ELSEWHERE.contains(&name.as_str()) => chosen.missing.push(name.clone()),
            None if SUITES_13.contains(&name.as_str()) => {}
            None => return Err(format!("unknown cipher suite `{name}`")),
        }
    }
    if names.is_empty() {
        chosen.found.extend(ring::ALL_CIPHER_SUITES.iter().filter(own));
    } else if chosen.found.is_empty() && min == Version::Tls12 {
        return Err("none of these cipher suites is supported for TLS 1.2".to_owned());
    }
    if max == Version::Tls13 {
        chosen.found.extend(ring::ALL_CIPHER_SUITES.iter().filter(|suite| !own(suite)));
    }
    Ok(chosen)
}

/// Curves; an empty list means all.
///
/// # Errors
/// If a name is unknown, or no supported one remains.
pub(crate) fn curves(names: &[String]) -> Result<Chosen<&'static dyn SupportedKxGroup>, String> {
    let mut chosen: Chosen<&'static dyn SupportedKxGroup> = Chosen { found: Vec::new(), missing: Vec::new() };
    let supported = runtime::tls::provider().kx_groups;
    for name in names {
        match CURVES.iter().find(|(known, _)| known == name) {
            Some((_, group)) if chosen.found.iter().any(|found| found.name() == *group) => {}
            Some((_, group)) => chosen.found.extend(supported.iter().filter(|known| known.name() == *group)),
            None if CURVES_ELSEWHERE.contains(&name.as_str()) => chosen.missing.push(name.clone()),
            None => return Err(format!("unknown curve `{name}`")),
        }
    }
    if names.is_empty() {
        chosen.found = supported;
    } else if chosen.found.is_empty() {
        return Err("none of these curves is supported; use X25519, P-256 or P-384".to_owned());
    }
    Ok(chosen)
}

#[cfg(test)]
mod tests {
    use super::*;
    use Version::{Tls12, Tls13};
    use std::collections::BTreeSet;

    fn list(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn suites_are_chosen_for_the_old_version_alone() {
        let gcm = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256";
        let chosen = suites(&list(&[gcm, gcm, SUITES_ELSEWHERE[0], SUITES_13[0]]), Tls12, Tls13).unwrap();
        let names = |suites: &[SupportedCipherSuite], is_13: bool| {
            let of_version = suites.iter().filter(|suite| suite.tls13().is_some() == is_13);
            BTreeSet::from_iter(of_version.map(|suite| suite.suite().as_str().unwrap()))
        };
        let all_13 = names(ring::ALL_CIPHER_SUITES, true);
        assert_eq!(names(&chosen.found, false), BTreeSet::from([gcm]));
        assert_eq!(names(&chosen.found, true), all_13);
        assert_eq!(chosen.found.len(), 1 + all_13.len(), "a repeated name counts once");
        assert_eq!(chosen.missing, list(&SUITES_ELSEWHERE[..1]));

        let only_12 = suites(&[], Tls12, Tls12).unwrap().found;
        assert!(names(&only_12, false).contains(gcm) && names(&only_12, true).is_empty());
        assert_eq!(names(&only_12, false), names(ring::ALL_CIPHER_SUITES, false));
        assert!(names(&only_12, false).iter().all(|name| !SUITES_ELSEWHERE.contains(name)));
        assert!(!all_13.is_empty());
        assert_eq!(names(&suites(&[], Tls13, Tls13).unwrap().found, true), all_13);
    }

    #[test]
    fn unknown_names_and_lists_without_a_supported_name_are_errors() {
        assert!(suites(&list(&["TLS_X"]), Tls12, Tls13).unwrap_err().contains("`TLS_X`"));
        assert!(suites(&list(&SUITES_ELSEWHERE), Tls12, Tls13).unwrap_err().contains("none of these"));
        assert!(suites(&list(&SUITES_ELSEWHERE), Tls13, Tls13).is_ok(), "they do not matter there");
        assert!(curves(&list(&["X25519", "P-255"])).unwrap_err().contains("`P-255`"));
        assert!(curves(&list(&CURVES_ELSEWHERE)).unwrap_err().contains("X25519, P-256 or P-384"));
    }

    #[test]
    fn curves_have_two_names_each_and_stand_in_the_order_given() {
        let chosen = curves(&list(&["P-384", "CurveP384", "X25519MLKEM768", "CurveP256"])).unwrap();
        let groups: Vec<_> = chosen.found.iter().map(|group| group.name()).collect();
        assert_eq!(groups, [NamedGroup::secp384r1, NamedGroup::secp256r1]);
        assert_eq!(chosen.missing, ["X25519MLKEM768"]);
        assert_eq!(curves(&[]).unwrap().found.len(), 3);
    }
}
