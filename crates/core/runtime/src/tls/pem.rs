//! Parses a certificate and its key. Errors explain the problem without quoting either.

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{Error, InconsistentKeys};
use std::borrow::Cow;
use std::sync::Arc;

const SUPPORTED: &str = "use RSA of 2048 to 4096 bits, ECDSA P-256 or P-384, or Ed25519";

/// Parses a PEM certificate chain and its private key.
///
/// # Errors
/// When either cannot be parsed, or they do not belong together.
pub fn certified_key(chain: &[u8], key: &[u8]) -> Result<Arc<CertifiedKey>, String> {
    let chain_text = text(chain).map_err(|cause| format!("there is no certificate in its file: {cause}"))?;
    let key_text = text(key).map_err(|cause| format!("the key cannot be read: {cause}"))?;
    let chain = chain_text.as_bytes();
    let key = key_text.as_bytes();
    let parts = [("certificate", chain), ("key", key)];
    if let Some((part, _)) = parts.into_iter().find(|(_, pem)| pem.trim_ascii().is_empty()) {
        return Err(format!("there is no {part}: it is empty, missing or unreadable"));
    }
    let certificates = CertificateDer::pem_slice_iter(chain).collect::<Result<Vec<_>, _>>();
    let Some(certificates) = certificates.ok().filter(|certificates| !certificates.is_empty()) else {
        if has(chain, "PRIVATE KEY-----") && !has(chain, CERTIFICATE) && has(key, CERTIFICATE) {
            return Err("the certificate and the key are swapped".to_owned());
        }
        return Err(format!("there is no certificate in its file: {}", instead_of_certificate(chain)));
    };
    let unreadable = |cause: &str| format!("the key cannot be read: {cause}");
    let der = PrivateKeyDer::from_pem_slice(key).map_err(|_| unreadable(&instead_of_key(key)))?;
    let signer = super::provider().key_provider.load_private_key(der);
    let signer =
        signer.map_err(|_| unreadable(&format!("its type or size is unsupported, or it is damaged; {SUPPORTED}")))?;
    let pair = CertifiedKey::new(certificates, signer);
    let cause = match pair.keys_match() {
        Ok(()) | Err(Error::InconsistentKeys(InconsistentKeys::Unknown)) => return Ok(Arc::new(pair)),
        Err(Error::InconsistentKeys(_)) => {
            let fits = |other: &CertificateDer<'static>| CertifiedKey::new(vec![other.clone()], pair.key.clone());
            match pair.cert.iter().any(|other| fits(other).keys_match().is_ok()) {
                true => "the chain is in the wrong order; the key's own certificate must come first",
                false => "the key does not match the certificate",
            }
        }
        Err(error) => return Err(format!("the certificate cannot be read: it is not valid X.509 version 3 ({error})")),
    };
    Err(format!("certificate and key do not make a pair: {cause}"))
}

/// Decodes a PEM file. The error says what it is instead.
fn text(file: &[u8]) -> Result<Cow<'_, str>, String> {
    input::decode(file).map_err(|error| match file {
        // A DER sequence, which in PKCS#12 begins with the version 3.
        [0x30, 0x82, _, _, 2, 1, 3, ..] | [0x30, 0x80, 2, 1, 3, ..] => {
            "it is PKCS#12, not PEM; convert it with `openssl pkcs12 -nodes -in FILE`".to_owned()
        }
        [0x30, 0x81 | 0x82, ..] | [0x30, _, 2, 1, ..] => {
            "it is DER, not PEM; convert it with openssl's `-inform DER`".to_owned()
        }
        _ => error,
    })
}

/// The DNS names among the subject alternative names of the pair's own certificate.
pub fn dns_names(pair: &CertifiedKey) -> Vec<String> {
    let leaf = pair.cert.first().and_then(|leaf| webpki::EndEntityCert::try_from(leaf).ok());
    leaf.iter().flat_map(|leaf| leaf.valid_dns_names()).map(str::to_ascii_lowercase).collect()
}

const CERTIFICATE: &str = "BEGIN CERTIFICATE-----";
const ENCRYPTED: &str = "the key is encrypted; remove its passphrase with `openssl pkey -in FILE`";

fn has(file: &[u8], text: &str) -> bool {
    memchr::memmem::find(file, text.as_bytes()).is_some()
}

fn instead_of_certificate(file: &[u8]) -> &'static str {
    if has(file, "CERTIFICATE REQUEST-----") {
        "it holds a signing request"
    } else if has(file, "PRIVATE KEY-----") && !has(file, CERTIFICATE) {
        "it holds only a private key"
    } else if has(file, "Proc-Type: 4,ENCRYPTED") {
        // Its header lines make the whole file unreadable, if that holds both parts.
        ENCRYPTED
    } else if has(file, "BEGIN PKCS7-----") {
        "it is PKCS#7; convert it with `openssl pkcs7 -print_certs -in FILE`"
    } else {
        encoding(file)
    }
}

fn instead_of_key(file: &[u8]) -> String {
    if has(file, "BEGIN ENCRYPTED PRIVATE KEY") || has(file, "Proc-Type: 4,ENCRYPTED") {
        ENCRYPTED.to_owned()
    } else if has(file, "BEGIN DSA PRIVATE KEY") || has(file, "BEGIN OPENSSH PRIVATE KEY") {
        format!("DSA and OpenSSH keys are unsupported; {SUPPORTED}")
    } else if has(file, CERTIFICATE) && !has(file, "PRIVATE KEY-----") {
        "its file holds a certificate, but no private key".to_owned()
    } else if has(file, "PUBLIC KEY-----") {
        "it is a public key, not a private one".to_owned()
    } else {
        encoding(file).to_owned()
    }
}

/// Why a text has no PEM section that can be used.
fn encoding(file: &[u8]) -> &'static str {
    if file.starts_with(b"LS0tLS1CRUdJTi") {
        "it is PEM that was encoded in base64 once more"
    } else if has(file, "-----BEGIN ") {
        "its PEM is damaged, cut short or of another type"
    } else {
        "it is not PEM"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::prelude::{BASE64_STANDARD, Engine};

    #[test]
    fn an_error_names_its_cause() {
        let [own, other] = [(); 2].map(|()| rcgen::generate_simple_self_signed(["a.example".to_owned()]).unwrap());
        let chain = own.cert.pem();
        let key = own.signing_key.serialize_pem();
        let section = |label: &str, body: &str| format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n");
        let legacy = section("EC PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\nAAAA");
        let error = |chain: &[u8], key: &[u8]| certified_key(chain, key).unwrap_err();
        for (key, cause) in [
            (section("ENCRYPTED PRIVATE KEY", "AAAA").into_bytes(), "encrypted"),
            (legacy.clone().into(), "encrypted"),
            (other.signing_key.serialize_pem().into(), "does not match"),
            (own.signing_key.serialize_der(), "DER"),
            (vec![0x30, 0x82, 4, 0, 2, 1, 3, 0x30], "PKCS#12"),
            (section("PRIVATE KEY", "AAAA").into(), "unsupported"),
            (section("DSA PRIVATE KEY", "AAAA").into(), "unsupported"),
            (own.signing_key.public_key_pem().into(), "public key"),
            (chain.clone().into(), "no private key"),
            (BASE64_STANDARD.encode(&key).into(), "base64"),
            (key[..100].into(), "cut short"),
            (" \n".into(), "empty"),
        ] {
            let error = error(chain.as_bytes(), &key);
            assert!(error.contains(cause), "{cause}: {error}");
        }
        for (chain, cause) in [
            (own.cert.der().to_vec(), "DER"),
            ((other.cert.pem() + &chain).into(), "wrong order"),
            ((chain.clone() + &legacy).into(), "encrypted"),
            (section("CERTIFICATE REQUEST", "AAAA").into(), "signing request"),
            (section("CERTIFICATE", "AAAA").into(), "X.509"),
            (key.clone().into(), "only a private key"),
        ] {
            let error = error(&chain, key.as_bytes());
            assert!(error.contains(cause), "{cause}: {error}");
        }
        assert!(error(key.as_bytes(), chain.as_bytes()).contains("swapped"));
        let both = key + &chain;
        let marked = format!("\u{feff}{}", both.replace('\n', "\r\n"));
        let utf16 = Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes));
        certified_key(marked.as_bytes(), &utf16).unwrap();
        assert_eq!(dns_names(&certified_key(both.as_bytes(), both.as_bytes()).unwrap()), ["a.example"]);
    }
}
