//! Checks passwords on one thread beside the workers, and remembers the right ones.

use super::weak_map::WeakMap;
use parking_lot::{Mutex, RwLock};
use ring::hmac;
use ring::rand::SystemRandom;
use routes::guards::users::Users;
use std::collections::HashSet;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::sync::Mutex as Turn;

/// Requests that wait for a check on one route. One user may have as many as an HTTP/2 connection has streams.
const WAITING_PER_ROUTE_MAX: usize = 2048;
const WAITING_PER_CLIENT_MAX: usize = 512;
const WAITING_PER_USER_MAX: usize = 256;
const WAIT_MAX: Duration = Duration::from_secs(10);
/// Credentials remembered for one route. Beyond that, all are checked again.
const VERIFIED_MAX: usize = 16_384;

/// `USER:PASSWORD`.
pub(crate) struct Credentials(pub(crate) Vec<u8>);

impl Credentials {
    /// User and password; `None` without a colon.
    fn parts(&self) -> Option<(&[u8], &[u8])> {
        let mut parts = self.0.splitn(2, |byte| *byte == b':');
        parts.next().zip(parts.next())
    }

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

/// Routes take turns at the thread, a route's clients at its turn, and a client's user names at
/// theirs. Whoever guesses delays each of the others by one check, even behind a shared address.
#[derive(Default)]
pub(crate) struct Hasher {
    thread: Arc<Turn<()>>,
    queues: Mutex<Queues>,
}

#[derive(Default)]
struct Queues {
    by_key: WeakMap<QueueKey, Turn<()>>,
    /// At this many entries, those without requests are dropped.
    sweep_at: usize,
}

#[derive(PartialEq, Eq, Hash)]
enum QueueKey {
    User(Arc<str>, u128, Box<[u8]>),
    Client(Arc<str>, u128),
    Route(Arc<str>),
}

impl Hasher {
    /// Whether the credentials are right; `None` if too many checks are waiting.
    pub(crate) async fn verify(
        &self,
        route: &Arc<str>,
        client: u128,
        credentials: Credentials,
        users: Arc<Users>,
        verified: &Verified,
    ) -> Option<bool> {
        let Some((user, _)) = credentials.parts() else { return Some(false) };
        let queues = [
            self.join(QueueKey::User(route.clone(), client, user.into()), WAITING_PER_USER_MAX)?,
            self.join(QueueKey::Client(route.clone(), client), WAITING_PER_CLIENT_MAX)?,
            self.join(QueueKey::Route(route.clone()), WAITING_PER_ROUTE_MAX)?,
            self.thread.clone(),
        ];
        let turns = async {
            let mut turns = Vec::new();
            for queue in queues {
                turns.push(queue.lock_owned().await);
            }
            turns
        };
        let turns = tokio::time::timeout(WAIT_MAX, turns).await.ok()?;
        if verified.contains(&credentials) {
            return Some(true);
        }
        // The turns go along, because the hash is computed even if the client leaves.
        let check = move || {
            let is_right = credentials.parts().is_some_and(|(user, password)| users.verify(user, password));
            (is_right.then_some(credentials), turns)
        };
        let (right, _turns) = tokio::task::spawn_blocking(check).await.ok()?;
        Some(right.inspect(|credentials| verified.insert(credentials)).is_some())
    }

    /// `None` if the queue has `max` requests already.
    fn join(&self, key: QueueKey, max: usize) -> Option<Arc<Turn<()>>> {
        let mut queues = self.queues.lock();
        if queues.by_key.len() >= queues.sweep_at {
            queues.by_key.forget_unused();
            queues.sweep_at = 2 * queues.by_key.len() + WAITING_PER_USER_MAX;
        }
        let queue = queues.by_key.get(key, Turn::default);
        (Arc::strong_count(&queue) <= max).then_some(queue)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;

    /// The route, the client and the user of the nth guess.
    type Guesser = fn(usize) -> (&'static str, u128, String);

    #[tokio::test]
    async fn whoever_guesses_is_bounded_and_delays_others_by_one_check() {
        let guessers: [(Guesser, usize); 5] = [
            (|_| ("shop", 2, "ann".into()), WAITING_PER_USER_MAX),
            (|_| ("shop", 1, "bob".into()), WAITING_PER_USER_MAX),
            (|number| ("shop", 2, number.to_string()), WAITING_PER_CLIENT_MAX),
            (|_| ("other", 1, "ann".into()), WAITING_PER_USER_MAX),
            (|number| ("other", number as u128, "ann".into()), WAITING_PER_ROUTE_MAX),
        ];
        for (guesser, bound) in guessers {
            let hasher = Hasher::default();
            let verified = Verified::default();
            let users = Arc::new(Users::parse("ann:{PLAIN}right").unwrap());
            let finished = Mutex::new(Vec::new());
            let attempt = async |(route, client, user): (&str, u128, String), password: &str| {
                let credentials = Credentials(format!("{user}:{password}").into());
                let result = hasher.verify(&route.into(), client, credentials, users.clone(), &verified).await;
                finished.lock().extend(result);
                result
            };
            let busy = hasher.thread.clone().lock_owned().await;
            let guesses = join_all((0..bound + 10).map(|number| attempt(guesser(number), "wrong")));
            let sign_in = attempt(("shop", 1, "ann".into()), "right");
            let all = async { tokio::join!(biased; guesses, sign_in, async { drop(busy) }) };
            let (guesses, sign_in, ()) = tokio::task::unconstrained(all).await;
            assert_eq!(guesses.iter().flatten().count(), bound);
            assert_eq!(sign_in, Some(true));
            assert_eq!(finished.lock()[..2], [false, true]);
            assert!(verified.contains(&Credentials("ann:right".into())));
            assert!(!verified.contains(&Credentials("ann:wrong".into())));
        }
    }
}
