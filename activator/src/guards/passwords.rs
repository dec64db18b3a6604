//! Checks passwords on one thread beside the workers, and remembers the right ones.

use parking_lot::{Mutex, RwLock};
use ring::hmac;
use ring::rand::SystemRandom;
use routes::internal::Users;
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, LazyLock, Weak};
use std::time::Duration;
use tokio::sync::{Mutex as Turn, Semaphore};

/// Requests that wait for a check. One client may have as many as an HTTP/2 connection has streams.
const WAITING_MAX: usize = 2048;
const WAITING_PER_CLIENT_MAX: usize = 256;
const WAIT_MAX: Duration = Duration::from_secs(10);
/// Credentials remembered for one route. Beyond that, all are checked again.
const VERIFIED_MAX: usize = 16_384;

/// `USER:PASSWORD`.
pub(crate) struct Credentials(pub(crate) Vec<u8>);

impl Credentials {
    /// Keyed, so that neither memory nor the time of a lookup gives a password away.
    fn digest(&self) -> Box<[u8]> {
        static KEY: LazyLock<hmac::Key> = LazyLock::new(|| {
            hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new()).expect("the kernel has random bytes")
        });
        hmac::sign(&KEY, &self.0).as_ref().into()
    }
}

/// The credentials that have passed. New users come with new guards, and so with an empty set.
#[derive(Default)]
pub(crate) struct Verified(RwLock<HashSet<Box<[u8]>>>);

impl Verified {
    pub(crate) fn contains(&self, credentials: &Credentials) -> bool {
        let digest = credentials.digest();
        self.0.read().contains(&digest)
    }

    fn insert(&self, credentials: &Credentials) {
        let mut all = self.0.write();
        if all.len() >= VERIFIED_MAX {
            all.clear();
        }
        all.insert(credentials.digest());
    }
}

/// Clients take turns at the thread, so one that guesses delays each of the others by one check.
pub(crate) struct Hasher {
    thread: Arc<Turn<()>>,
    clients: Mutex<HashMap<u128, Weak<Turn<()>>>>,
    places: Semaphore,
}

impl Default for Hasher {
    fn default() -> Hasher {
        Hasher { thread: Arc::default(), clients: Mutex::default(), places: Semaphore::new(WAITING_MAX) }
    }
}

impl Hasher {
    /// Whether the credentials are right; `None` if too many checks are waiting.
    pub(crate) async fn verify(
        &self,
        client: u128,
        credentials: Credentials,
        users: Arc<Users>,
        verified: &Verified,
    ) -> Option<bool> {
        let (_place, queue) = (self.places.try_acquire().ok()?, self.queue_of(client)?);
        let turns = async { (queue.lock_owned().await, self.thread.clone().lock_owned().await) };
        let turns = tokio::time::timeout(WAIT_MAX, turns).await.ok()?;
        if verified.contains(&credentials) {
            return Some(true);
        }
        // The turns go along, because the hash is computed even if the client leaves.
        let check = move || {
            let mut parts = credentials.0.splitn(2, |byte| *byte == b':');
            let is_right = parts.next().zip(parts.next()).is_some_and(|(user, password)| users.verify(user, password));
            (is_right.then_some(credentials), turns)
        };
        let (right, _turns) = tokio::task::spawn_blocking(check).await.ok()?;
        Some(right.inspect(|credentials| verified.insert(credentials)).is_some())
    }

    fn queue_of(&self, client: u128) -> Option<Arc<Turn<()>>> {
        let mut clients = self.clients.lock();
        if clients.len() > WAITING_MAX {
            clients.retain(|_, queue| queue.strong_count() > 0);
        }
        let known = clients.entry(client).or_default();
        let queue = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&queue);
        (Arc::strong_count(&queue) <= WAITING_PER_CLIENT_MAX).then_some(queue)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;

    #[tokio::test]
    async fn a_client_that_guesses_is_bounded_and_does_not_keep_others_out() {
        let (hasher, verified) = (Hasher::default(), Verified::default());
        let users = Arc::new(Users::parse("ann:{PLAIN}right").unwrap());
        let finished = Mutex::new(Vec::new());
        let attempt = async |client, text: &str| {
            let result = hasher.verify(client, Credentials(text.into()), users.clone(), &verified).await;
            finished.lock().extend(result);
            result
        };
        let busy = hasher.thread.clone().lock_owned().await;
        let guesses = (0..300).map(|_| tokio::task::unconstrained(attempt(1, "ann:wrong")));
        let (guesses, other, ()) =
            tokio::join!(biased; join_all(guesses), attempt(2, "ann:right"), async { drop(busy) });
        assert_eq!(guesses.iter().flatten().count(), WAITING_PER_CLIENT_MAX);
        assert_eq!(other, Some(true));
        assert_eq!(finished.lock()[..2], [false, true]);
        assert!(verified.contains(&Credentials("ann:right".into())));
        assert!(!verified.contains(&Credentials("ann:wrong".into())));
    }
}
