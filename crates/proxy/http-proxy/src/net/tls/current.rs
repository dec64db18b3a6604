//! The served certificate, reloaded when its files change. Handshakes trigger the check, so an idle
//! process needs no timer.

use super::pair::{Files, Stamp};
use parking_lot::Mutex;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

pub(super) struct Current {
    certificate: PathBuf,
    key: PathBuf,
    every: Duration,
    shown: Mutex<Arc<CertifiedKey>>,
    seen: Mutex<Checked>,
}

/// The state of the files at the last check.
struct Checked {
    next_look: Instant,
    stamp: Stamp,
    /// The digest of the last contents read, valid or not.
    digest: u64,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Found {
    /// It was too early, or nothing has changed.
    Same,
    /// A new pair, which is served from now on.
    Another,
    /// An invalid pair. The previous one stays in use.
    Broken,
}

impl Current {
    /// Reads the files for the first time.
    ///
    /// # Errors
    /// If the files are unreadable or invalid.
    pub(super) fn new(certificate: PathBuf, key: PathBuf, every: Duration) -> Result<Current, String> {
        let files = Files::read(&certificate, &key);
        let seen = Checked { next_look: Instant::now() + every, stamp: files.stamp, digest: files.digest() };
        let shown = files.parse()?;
        Ok(Current { certificate, key, every, shown: Mutex::new(shown), seen: Mutex::new(seen) })
    }

    /// Reloads the files if they changed, unless they were checked recently.
    pub(super) fn look(&self) -> Found {
        // Another handshake is already checking.
        let Some(mut seen) = self.seen.try_lock() else { return Found::Same };
        let now = Instant::now();
        if now < seen.next_look {
            return Found::Same;
        }
        seen.next_look = now + self.every;
        if seen.stamp == Stamp::of(&self.certificate, &self.key) && !seen.stamp.is_young() {
            return Found::Same;
        }
        let files = Files::read(&self.certificate, &self.key);
        seen.stamp = files.stamp;
        let digest = files.digest();
        if std::mem::replace(&mut seen.digest, digest) == digest {
            return Found::Same;
        }
        let certificate = self.certificate.display().to_string();
        match files.parse() {
            Ok(pair) => {
                *self.shown.lock() = pair;
                tracing::info!(certificate, "the certificate has changed; the new one is used from now on");
                Found::Another
            }
            Err(error) => {
                tracing::error!(certificate, error, "the new certificate is invalid; keeping the previous one");
                Found::Broken
            }
        }
    }
}

impl ResolvesServerCert for Current {
    /// Serves the same certificate for every SNI name.
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.shown.lock().clone())
    }
}

impl fmt::Debug for Current {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Current").field("certificate", &self.certificate).finish_non_exhaustive()
    }
}
