//! What `rollout-status` and `restart` ask of `up`, which reads its files first.

use tokio::sync::{mpsc, oneshot};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Deploy what the files describe, unless that serves already.
    Status,
    /// Deploy it in any case, because the code has changed in place.
    Restart,
}

pub(crate) struct Request {
    pub(crate) service: String,
    pub(crate) kind: Kind,
    reply: oneshot::Sender<Outcome>,
}

pub(crate) enum Outcome {
    /// With the revisions that have the traffic.
    Serving(Vec<String>),
    /// The output of `revisions` may say more.
    Failed { error: String, revisions: Vec<String> },
    /// Ask again, because a file that matters is not saved yet. The text names it.
    Unsaved(String),
    /// There is no such service. It may be in a file that has one of these errors.
    Unknown(Vec<String>),
}

impl Request {
    pub(crate) fn answer(self, outcome: Outcome) {
        let _ = self.reply.send(outcome);
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.reply.is_closed()
    }

    pub(crate) async fn abandoned(&mut self) {
        self.reply.closed().await;
    }
}

/// The deploy goes on if the caller leaves.
pub(crate) async fn ask(requests: &mpsc::Sender<Request>, service: &str, kind: Kind) -> Outcome {
    let (reply, outcome) = oneshot::channel();
    // A request that cannot be sent drops its reply.
    let _ = requests.send(Request { service: service.to_owned(), kind, reply }).await;
    let error = "zeroscale is shutting down".to_owned();
    outcome.await.unwrap_or(Outcome::Failed { error, revisions: Vec::new() })
}
