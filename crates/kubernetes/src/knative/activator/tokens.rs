//! Verifies service account tokens against the API server's public keys. Knative's role for the
//! activator allows no TokenReview, but every service account may read those keys.

use crate::auth::Rejection;
use crate::cluster::errors::message;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kube::Client;
use parking_lot::RwLock;
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey};
use serde::Deserialize;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;

/// A token that no key verifies causes a fetch at most this often.
const FETCH_PAUSE: Duration = Duration::from_secs(10);
/// How often the keys are fetched anyway, so that a withdrawn one stops counting.
pub(super) const REFRESH: Duration = Duration::from_secs(600);

/// A JSON Web Key.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Key {
    alg: String,
    n: String,
    e: String,
    x: String,
    y: String,
}

#[derive(Default, Deserialize)]
struct KeySet {
    keys: Vec<Key>,
}

fn decode(text: &str) -> Vec<u8> {
    URL_SAFE_NO_PAD.decode(text).unwrap_or_default()
}

impl KeySet {
    /// The algorithm is the key's own; the token's header is not believed.
    fn has_signed(&self, token: &str) -> bool {
        let Some((message, signed)) = token.rsplit_once('.') else { return false };
        let message = message.as_bytes();
        let signed = decode(signed);
        self.keys.iter().any(|key| {
            let curve = match key.alg.as_str() {
                "RS256" => {
                    let key = RsaPublicKeyComponents { n: decode(&key.n), e: decode(&key.e) };
                    return key.verify(&signature::RSA_PKCS1_2048_8192_SHA256, message, &signed).is_ok();
                }
                "ES256" => &signature::ECDSA_P256_SHA256_FIXED,
                "ES384" => &signature::ECDSA_P384_SHA384_FIXED,
                _ => return false,
            };
            let point = [vec![4], decode(&key.x), decode(&key.y)].concat();
            UnparsedPublicKey::new(curve, point).verify(message, &signed).is_ok()
        })
    }
}

pub(super) struct Issuer {
    client: Client,
    keys: RwLock<KeySet>,
    /// When the last fetch began. Held during a fetch, so that callers share it.
    fetched: Mutex<Option<Instant>>,
}

impl Issuer {
    pub(super) fn new(client: Client) -> Issuer {
        Issuer { client, keys: RwLock::default(), fetched: Mutex::default() }
    }

    pub(super) async fn verify(&self, token: &str) -> Result<(), Rejection> {
        if self.keys.read().has_signed(token) {
            return Ok(());
        }
        self.fetch().await;
        let keys = self.keys.read();
        match keys.has_signed(token) {
            true => Ok(()),
            false if keys.keys.is_empty() => Err(Rejection::Unavailable),
            false => Err(Rejection::Invalid),
        }
    }

    /// A failure keeps the known keys.
    pub(super) async fn fetch(&self) {
        let mut fetched = self.fetched.lock().await;
        if fetched.is_some_and(|at| at.elapsed() < FETCH_PAUSE) {
            return;
        }
        *fetched = Some(Instant::now());
        let mut request = http::Request::new(Vec::new());
        *request.uri_mut() = http::Uri::from_static("/openid/v1/jwks");
        match self.client.request(request).await {
            Ok(keys) => *self.keys.write() = keys,
            Err(error) => tracing::warn!(
                error = message(&error),
                "cannot read /openid/v1/jwks, which announcements are verified with"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ring::rand::SystemRandom;
    use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair, KeyPair};

    #[test]
    fn only_an_unchanged_token_of_a_listed_key_passes() {
        let random = SystemRandom::new();
        let [listed, other] = [(); 2].map(|()| {
            let document = EcdsaKeyPair::generate_pkcs8(&ES256, &random).unwrap();
            EcdsaKeyPair::from_pkcs8(&ES256, document.as_ref(), &random).unwrap()
        });
        let [x, y] = [1..33, 33..65].map(|part| URL_SAFE_NO_PAD.encode(&listed.public_key().as_ref()[part]));
        let keys = KeySet { keys: vec![Key::default(), Key { alg: "ES256".into(), x, y, ..Key::default() }] };
        let sign = |pair: &EcdsaKeyPair| URL_SAFE_NO_PAD.encode(pair.sign(&random, b"head.claims").unwrap());
        assert!(keys.has_signed(&format!("head.claims.{}", sign(&listed))));
        let changed = format!("head.other.{}", sign(&listed));
        for token in [&changed, &format!("head.claims.{}", sign(&other)), "head.claims.", ""] {
            assert!(!keys.has_signed(token), "{token}");
        }
    }
}
