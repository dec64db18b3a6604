//! Verifies service account tokens against the API server's public keys. Knative's role for the
//! activator allows no TokenReview, but every service account may read those keys.

use crate::auth::Rejection;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kube::Client;
use kube_api::client::errors::message;
use parking_lot::RwLock;
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey};
use serde::Deserialize;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;

/// A token that no key verifies causes a fetch at most this often.
const FETCH_PAUSE: Duration = Duration::from_secs(10);
/// How often the keys are fetched anyway, so that a withdrawn one stops counting.
pub(super) const REFRESH: Duration = Duration::from_secs(600);

/// A JSON Web Key. Every field has a default, so that a key of an unknown type leaves the others usable.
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

impl Key {
    /// The algorithm is the key's own, because anyone can write a token's header.
    fn verify(&self, message: &[u8], signed: &[u8]) -> Option<()> {
        let curve = match self.alg.as_str() {
            "RS256" => {
                let key = RsaPublicKeyComponents { n: decode(&self.n)?, e: decode(&self.e)? };
                return key.verify(&signature::RSA_PKCS1_2048_8192_SHA256, message, signed).ok();
            }
            "ES256" => &signature::ECDSA_P256_SHA256_FIXED,
            "ES384" => &signature::ECDSA_P384_SHA384_FIXED,
            _ => return None,
        };
        // In SEC 1, the byte 4 starts an uncompressed point.
        let point = [vec![4], decode(&self.x)?, decode(&self.y)?].concat();
        UnparsedPublicKey::new(curve, point).verify(message, signed).ok()
    }
}

impl KeySet {
    fn has_signed(&self, token: &str) -> bool {
        let Some((message, signature)) = token.rsplit_once('.') else { return false };
        decode(signature)
            .is_some_and(|signed| self.keys.iter().any(|key| key.verify(message.as_bytes(), &signed).is_some()))
    }
}

fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text).ok()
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
    use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, KeyPair};

    #[test]
    fn only_an_unchanged_token_of_a_listed_key_passes() {
        let random = SystemRandom::new();
        for (alg, curve) in [("ES256", &ECDSA_P256_SHA256_FIXED_SIGNING), ("ES384", &ECDSA_P384_SHA384_FIXED_SIGNING)] {
            let [listed, other] = [(); 2].map(|()| {
                let document = EcdsaKeyPair::generate_pkcs8(curve, &random).unwrap();
                EcdsaKeyPair::from_pkcs8(curve, document.as_ref(), &random).unwrap()
            });
            let point = &listed.public_key().as_ref()[1..];
            let [x, y] = <[_; 2]>::from(point.split_at(point.len() / 2)).map(|part| URL_SAFE_NO_PAD.encode(part));
            let keys = KeySet { keys: vec![Key::default(), Key { alg: alg.into(), x, y, ..Key::default() }] };
            let sign = |pair: &EcdsaKeyPair| URL_SAFE_NO_PAD.encode(pair.sign(&random, b"head.claims").unwrap());
            assert!(keys.has_signed(&format!("head.claims.{}", sign(&listed))), "{alg}");
            let changed = format!("head.other.{}", sign(&listed));
            for token in [&changed, &format!("head.claims.{}", sign(&other)), "head.claims.", ""] {
                assert!(!keys.has_signed(token), "{alg}: {token}");
            }
        }
    }

    /// A 2048-bit key, and its signature of `head.claims` by `openssl dgst -sha256 -sign`.
    const MODULUS: &str = "o0CRNpipWRDw54hHzqYRGCOZhzOl9Caywu21o3zRQ9ooUyQBGhTLz24LtUFIM0PWDdkqWFMT9aMZ-8riD6G4aN5l\
        RqU7nRPpGzejwSCIPkkbcID84UriwsKY4SU_epJW49u-IXRrFCURdXrgyTTsqtbbBl66siizVLudXtjKClg5IkGx\
        P74kbrCyTaSS5eoAYA-K9UwnyA4GxuNR1ysnoGy3aDsQzRbqlbv3kPtHuCawwBNHSyzXK42bo-rlqIRNTOUy4V12\
        -J4ZG4PPzAVw6GNNI7aru7ARgXQE0QfDvN6o9jSLV9sT_Eg8Zf-O7bV4ysBThiKCFmWhEa3s_Z348w";
    const SIGNATURE: &str = "ZqrbDA3ZnzD4bvxGk3yoOm-Tdh6ms8LHbSUsoxG1eYeMhvzpt0ybJiiPe7VHIpu_KbO0LhoQX-3Rjs6WLK_v3Rpo\
        TuJmiKB0yOdFDUSUsyjFCzuDLeObSBaNMPPWnYnClgSqtxdYorj1cmgbX1815zPlognu-wg0LTJGXohXKZo-VEg9\
        3kSWCeLnt0FSnTfPU7BEEPl0dhYEC9VEXGRs3ZHYXWBWmbUeNsEYvInlAYbk0Ppd4ljyuFEbKBx3sQgLGBs4ur_r\
        t6Jf1XsIYhFUKuaJDuzsdnEUvPp9qRHL1pjFLfvrj53cgOnqEdYStmzbV5SNEJbxiOzoDe9BeCjWPA";

    #[test]
    fn an_rsa_key_counts_only_for_rs256() {
        let passes = |alg: &str, token: &str| {
            let key = Key { alg: alg.into(), n: MODULUS.into(), e: "AQAB".into(), ..Key::default() };
            KeySet { keys: vec![key] }.has_signed(token)
        };
        let token = format!("head.claims.{SIGNATURE}");
        assert!(passes("RS256", &token));
        assert!(!passes("RS256", &format!("{token}==")));
        assert!(!passes("RS256", &format!("head.other.{SIGNATURE}")));
        for alg in ["", "rs256", "RS384", "PS256", "HS256", "ES256", "none"] {
            assert!(!passes(alg, &token), "{alg}");
        }
    }
}
