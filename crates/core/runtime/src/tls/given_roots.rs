//! Verifies a server against given roots as Go does, so that we accept the servers that kubectl and KEDA accept.
//!
//! - A server may present one of the roots itself. `openssl req -x509` marks such a certificate as a CA, which webpki
//!   refuses from a server.
//! - A root counts only while it is valid, if it is for servers, and if it may sign. webpki reads only its name and key.

use super::client::roots;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{
    VerifierBuilderError, WebPkiServerVerifier, verify_server_cert_signed_by_trust_anchor, verify_server_name,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{DigitallySignedStruct, SignatureScheme};
use std::ops::RangeInclusive;
use std::sync::Arc;
use x509_parser::x509::X509Version;

#[derive(Debug)]
pub(super) struct GivenRoots {
    roots: Vec<Root>,
    standard: Arc<WebPkiServerVerifier>,
}

#[derive(Debug)]
struct Root {
    certificate: CertificateDer<'static>,
    /// In Unix seconds.
    validity: RangeInclusive<i64>,
    is_for_servers: bool,
    may_sign: bool,
}

impl Root {
    fn parse(certificate: CertificateDer<'static>) -> Option<Root> {
        let (_rest, parsed) = x509_parser::parse_x509_certificate(&certificate).ok()?;
        let validity = parsed.validity().not_before.timestamp()..=parsed.validity().not_after.timestamp();
        let is_for_servers =
            parsed.extended_key_usage().ok()?.is_none_or(|usage| usage.value.any || usage.value.server_auth);
        // Version 1 has no extensions, and so cannot say that it is a CA.
        let is_ca = parsed.is_ca() || parsed.version() == X509Version::V1;
        let may_sign = is_ca && parsed.key_usage().ok()?.is_none_or(|usage| usage.value.key_cert_sign());
        Some(Root { certificate, validity, is_for_servers, may_sign })
    }

    /// Returns why the root cannot stand for a server.
    fn defect(&self, now: UnixTime) -> Option<&'static str> {
        if !self.validity.contains(&now.as_secs().cast_signed()) {
            return Some("has expired or is not valid yet");
        }
        (!self.is_for_servers).then_some("is not for servers")
    }

    /// Returns why the root cannot vouch for a server's certificate.
    fn defect_as_issuer(&self, now: UnixTime) -> Option<&'static str> {
        self.defect(now).or((!self.may_sign).then_some("is not a CA"))
    }
}

impl GivenRoots {
    pub(super) fn new(certificates: Vec<CertificateDer<'static>>) -> Result<GivenRoots, VerifierBuilderError> {
        let provider = super::provider();
        let standard = WebPkiServerVerifier::builder_with_provider(roots(certificates.clone()).into(), provider.into());
        Ok(GivenRoots {
            roots: certificates.into_iter().filter_map(Root::parse).collect(),
            standard: standard.build()?,
        })
    }
}

fn refusal(defect: &str) -> rustls::Error {
    rustls::Error::General(format!("the trusted certificate {defect}"))
}

impl ServerCertVerifier for GivenRoots {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let parsed = ParsedCertificate::try_from(leaf)?;
        let algorithms = super::provider().signature_verification_algorithms.all;
        let verify =
            |issuers| verify_server_cert_signed_by_trust_anchor(&parsed, &roots(issuers), chain, now, algorithms);
        if let Some(root) = self.roots.iter().find(|root| root.certificate == *leaf) {
            root.defect(now).map_or(Ok(()), |defect| Err(refusal(defect)))?;
        } else {
            let fit = self.roots.iter().filter(|root| root.defect_as_issuer(now).is_none());
            verify(fit.map(|root| root.certificate.clone()).collect()).map_err(|error| {
                let mut unfit = self.roots.iter().filter_map(|root| Some((root, root.defect_as_issuer(now)?)));
                let issuer = unfit.find(|(root, _)| verify(vec![root.certificate.clone()]).is_ok());
                issuer.map_or(error, |(_, defect)| refusal(defect))
            })?;
        }
        verify_server_name(&parsed, name).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.standard.verify_tls12_signature(message, leaf, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.standard.verify_tls13_signature(message, leaf, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.standard.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose};

    #[test]
    fn a_root_counts_only_where_go_counts_it() {
        type Change = fn(&mut CertificateParams);
        // The defects of the root as an issuer, and as the server's own certificate.
        let cases: [(Change, &str, &str); 7] = [
            (|_| {}, "", ""),
            (|root| root.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth], "", ""),
            (|root| root.not_after = rcgen::date_time_ymd(2001, 1, 1), "has expired", "has expired"),
            (
                |root| root.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth],
                "not for servers",
                "not for servers",
            ),
            (|root| root.is_ca = IsCa::ExplicitNoCa, "not a CA", ""),
            (|root| root.is_ca = IsCa::NoCa, "not a CA", ""),
            (|root| root.key_usages = vec![KeyUsagePurpose::DigitalSignature], "not a CA", ""),
        ];
        for (change, as_issuer, as_server) in cases {
            let named = || CertificateParams::new(["api.test".to_owned()]).unwrap();
            let mut params = named();
            params.distinguished_name.push(rcgen::DnType::CommonName, "root");
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            change(&mut params);
            let key = KeyPair::generate().unwrap();
            let root = params.self_signed(&key).unwrap();
            let issued = named().signed_by(&KeyPair::generate().unwrap(), &Issuer::new(params, key)).unwrap();
            let verifier = GivenRoots::new(vec![root.der().clone()]).unwrap();
            for (leaf, defect) in [(issued, as_issuer), (root, as_server)] {
                let verify = |name: &'static str| {
                    verifier.verify_server_cert(leaf.der(), &[], &name.try_into().unwrap(), &[], UnixTime::now())
                };
                let error = verify("api.test").err().map(|error| error.to_string()).unwrap_or_default();
                assert!(error.contains(defect) && error.is_empty() == defect.is_empty(), "{error:?} for {defect:?}");
                assert!(verify("other.test").is_err());
            }
        }
    }
}
