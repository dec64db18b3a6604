//! Checks the passwords of basic auth, and remembers the credentials that were right.
//!
//! A password hash is slow to compute, so only one check runs at a time, outside the worker threads. A check passes
//! four queues in order: those of its user name, its client, its route and the hashing thread. Only the first check in
//! a queue enters the next queue. So a flood of guesses for one user name delays another user by just one check, even
//! if both come from the same address.

use super::weak_map::WeakMap;
use parking_lot::{Mutex, RwLock};
use ring::hmac;
use ring::rand::SystemRandom;
use routes::guards::users::Users;
use std::collections::HashSet;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;

/// The most checks in one route's queue.
const WAITING_PER_ROUTE_MAX: usize = 2048;
/// The most checks in one client's queue.
const WAITING_PER_CLIENT_MAX: usize = 512;
/// The most checks in one user's queue, which is as many as an HTTP/2 connection has streams.
const WAITING_PER_USER_MAX: usize = 256;
/// How long a check may wait in all of its queues together.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// The most credentials that one route remembers. At this number it forgets them all, and checks them again.
const VERIFIED_MAX: usize = 16_384;

/// The decoded credentials of basic auth, in the form `USER:PASSWORD`.
pub(crate) struct Credentials(pub(crate) Vec<u8>);

impl Credentials {
    /// Returns the user name and the password, or `None` if there is no colon.
    fn user_and_password(&self) -> Option<(&[u8], &[u8])> {
        let mut parts = self.0.splitn(2, |byte| *byte == b':');
        parts.next().zip(parts.next())
    }

    /// Returns an HMAC under a random key, so that neither a memory dump nor a lookup's timing reveals a password.
    fn digest(&self) -> Box<[u8]> {
        static KEY: LazyLock<hmac::Key> = LazyLock::new(|| {
            hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new()).expect("the kernel has random bytes")
        });
        hmac::sign(&KEY, &self.0).as_ref().into()
    }
}

/// The credentials that have passed a check. A change to the users creates new guards, which start with an empty set.
#[derive(Default)]
pub(crate) struct Verified {
    digests: RwLock<HashSet<Box<[u8]>>>,
}

impl Verified {
    pub(crate) fn contains(&self, credentials: &Credentials) -> bool {
        let digest = credentials.digest();
        self.digests.read().contains(&digest)
    }

    fn insert(&self, credentials: &Credentials) {
        let mut digests = self.digests.write();
        if digests.len() >= VERIFIED_MAX {
            digests.clear();
        }
        digests.insert(credentials.digest());
    }
}

/// A queue of checks. Tokio's mutex is fair, and the check that holds the lock is first in the queue.
type Queue = tokio::sync::Mutex<()>;

/// Runs the password checks of all routes, one at a time.
#[derive(Default)]
pub(crate) struct Hasher {
    /// The queue for the hashing thread.
    thread: Arc<Queue>,
    queues: Mutex<Queues>,
}

/// The queues of the users, the clients and the routes.
#[derive(Default)]
struct Queues {
    by_key: WeakMap<QueueKey, Queue>,
    /// The size of `by_key` at which the entries of empty queues are removed. It is at least twice the size after the
    /// last sweep, so that sweeping costs each check a constant time on average.
    sweep_at: usize,
}

#[derive(PartialEq, Eq, Hash)]
enum QueueKey {
    User { route: Arc<str>, client: u128, user: Box<[u8]> },
    Client { route: Arc<str>, client: u128 },
    Route(Arc<str>),
}

impl Hasher {
    /// Returns whether the credentials are right, and adds right ones to `verified`. Returns `None` if a queue is full
    /// or the wait is too long.
    pub(crate) async fn verify(
        &self,
        route: &Arc<str>,
        client: u128,
        credentials: Credentials,
        users: Arc<Users>,
        verified: &Verified,
    ) -> Option<bool> {
        let Some((user, _)) = credentials.user_and_password() else { return Some(false) };
        let queues = [
            self.join(QueueKey::User { route: route.clone(), client, user: user.into() }, WAITING_PER_USER_MAX)?,
            self.join(QueueKey::Client { route: route.clone(), client }, WAITING_PER_CLIENT_MAX)?,
            self.join(QueueKey::Route(route.clone()), WAITING_PER_ROUTE_MAX)?,
            self.thread.clone(),
        ];
        let locks = tokio::time::timeout(WAIT_MAX, lock_in_order(queues)).await.ok()?;
        // Another request may have verified the same credentials during the wait.
        if verified.contains(&credentials) {
            return Some(true);
        }
        // The blocking task owns the locks, because it goes on hashing even if the client leaves.
        let hashing = tokio::task::spawn_blocking(move || {
            let is_right = credentials.user_and_password().is_some_and(|(user, password)| users.verify(user, password));
            (is_right.then_some(credentials), locks)
        });
        let (accepted, _locks) = hashing.await.ok()?;
        let Some(credentials) = accepted else { return Some(false) };
        verified.insert(&credentials);
        Some(true)
    }

    /// Returns the queue for `key`, or `None` if that queue has `max` checks already.
    fn join(&self, key: QueueKey, max: usize) -> Option<Arc<Queue>> {
        let mut queues = self.queues.lock();
        if queues.by_key.len() >= queues.sweep_at {
            queues.by_key.forget_unused();
            queues.sweep_at = 2 * queues.by_key.len() + WAITING_PER_USER_MAX;
        }
        let queue = queues.by_key.get_or_create(key, Queue::default);
        // Each check in the queue holds one reference to it.
        if Arc::strong_count(&queue) > max {
            return None;
        }
        Some(queue)
    }
}

/// Waits until a check is first in each of its queues.
async fn lock_in_order(queues: [Arc<Queue>; 4]) -> Vec<OwnedMutexGuard<()>> {
    let mut locks = Vec::new();
    for queue in queues {
        locks.push(queue.lock_owned().await);
    }
    locks
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;

    /// The route, the client and the user of the nth guess.
    type Guesser = fn(usize) -> (&'static str, u128, String);

    // The clock is paused, because a busy machine would reach `WAIT_MAX`.
    #[tokio::test(start_paused = true)]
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
