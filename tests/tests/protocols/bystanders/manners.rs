//! Ordinary bad manners. None is an attack, and the troublemaker's own requests must end well too.

use crate::setup::Setup;
use bytes::Bytes;
use fastrand::Rng;
use futures::future::join_all;
use futures::{StreamExt, stream};
use http::{Response, Version};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use rustix::process::Signal;
use std::time::Duration;
use tests::support::local::instance::kill;
use tests::support::streamapp::{self, MESSAGE, chunk};
use tests::support::wire::channel::{self, Body, Channel};
use tests::support::*;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

#[derive(Clone, Copy, Debug)]
pub(super) enum Manner {
    /// More uploads than the app has workers.
    ParallelUploads,
    /// Uploads that the app does not read until the case ends.
    StalledUploads,
    /// Downloads that are not read until the case ends.
    StalledReaders,
    /// Streams that are cancelled after their first message.
    Cancels,
    /// Calls that get no response before their deadline.
    Deadlines,
    /// Watches and duplex streams that stay open until the case ends.
    EndlessStreams,
    /// One process stands still while calls expire.
    Pause,
}

pub(super) const MANNERS: [Manner; 7] = {
    use Manner::*;
    [ParallelUploads, StalledUploads, StalledReaders, Cancels, Deadlines, EndlessStreams, Pause]
};

/// A body of this many chunks exceeds a stream's largest window and the app's together.
const LARGE_CHUNKS: usize = 24;
/// The calls that are open at a time. With all that stalls, a connection stays within its 250 streams.
const WAVE: usize = 40;
const DEADLINE: Duration = Duration::from_millis(30);

pub(super) struct Troublemaker<'s> {
    setup: &'s Setup,
    http2: Channel,
    rpc: &'static str,
    rng: Rng,
    large: Bytes,
    uploads: JoinSet<String>,
    downloads: Vec<Response<Incoming>>,
    endless: Vec<Response<Incoming>>,
    /// Ends the request bodies of the endless streams.
    finished: CancellationToken,
}

impl<'s> Troublemaker<'s> {
    pub(super) fn new(setup: &'s Setup, http2: Channel, rpc: &'static str, rng: Rng) -> Troublemaker<'s> {
        let large = chunk().repeat(LARGE_CHUNKS).into();
        Troublemaker {
            setup,
            http2,
            rpc,
            rng,
            large,
            uploads: JoinSet::new(),
            downloads: vec![],
            endless: vec![],
            finished: CancellationToken::new(),
        }
    }

    /// A client and its media type. Most requests share the HTTP/2 connection.
    fn client(&mut self) -> (Channel, &'static str) {
        match self.rng.u8(..8) {
            0 => (Channel::new(self.setup.address, Version::HTTP_11), "text/plain"),
            1 | 2 => (self.http2.clone(), "text/plain"),
            _ => (self.http2.clone(), self.rpc),
        }
    }

    fn clients(&mut self, count: usize) -> Vec<(Channel, &'static str)> {
        (0..count).map(|_| self.client()).collect()
    }

    pub(super) async fn show(&mut self, manner: Manner) {
        let count = match manner {
            Manner::ParallelUploads | Manner::StalledUploads => self.rng.usize(35..55),
            Manner::StalledReaders | Manner::EndlessStreams => self.rng.usize(10..30),
            Manner::Cancels | Manner::Deadlines | Manner::Pause => self.rng.usize(250..450),
        };
        println!("{manner:?} of {count} requests");
        let clients = self.clients(count);
        match manner {
            Manner::ParallelUploads => {
                let uploads = clients.into_iter().map(|client| upload(client, "/digest/worker", self.large.clone()));
                self.assert_whole(join_all(uploads).await).await;
            }
            Manner::StalledUploads => {
                for client in clients {
                    self.uploads.spawn(upload(client, "/digest/later", self.large.clone()));
                }
                let waiting = async || self.setup.ask_app("/waiting").await;
                poll(TIMEOUT, waiting, |waiting| *waiting == count.to_string()).await.expect("they reach the app");
            }
            Manner::StalledReaders => {
                let path = format!("/chunks/{LARGE_CHUNKS}");
                self.downloads = join_all(clients.iter().map(|client| begin(client, &path))).await;
            }
            Manner::EndlessStreams => {
                let silent = || {
                    let nothing = stream::pending::<Result<Frame<Bytes>, _>>();
                    BodyExt::boxed(StreamBody::new(nothing.take_until(self.finished.clone().cancelled_owned())))
                };
                for client in clients {
                    let response = match self.rng.bool() {
                        true => client.0.post("/echo", client.1, silent).await.unwrap(),
                        false => begin(&client, "/watch").await,
                    };
                    self.endless.push(response);
                }
            }
            Manner::Cancels => {
                for wave in clients.chunks(WAVE) {
                    for mut response in join_all(wave.iter().map(|client| begin(client, "/watch"))).await {
                        channel::next_data(response.body_mut()).await.unwrap();
                    }
                }
            }
            Manner::Deadlines => expire(&clients).await,
            Manner::Pause => {
                let pid = *self.rng.choice(&self.setup.pids).unwrap();
                println!("the pause is of {pid} in {:?}", self.setup.pids);
                kill(pid, Signal::STOP).unwrap();
                expire(&clients).await;
                kill(pid, Signal::CONT).unwrap();
            }
        }
    }

    /// Lets all that has stalled go on, and ends the endless streams.
    pub(super) async fn finish(mut self) {
        self.finished.cancel();
        self.setup.ask_app("/release").await;
        let uploads = std::mem::take(&mut self.uploads).join_all().await;
        self.assert_whole(uploads).await;
        for response in std::mem::take(&mut self.downloads) {
            assert!(channel::rest(response.into_body()).await.unwrap().0 == self.large);
        }
    }

    async fn assert_whole(&self, digests: Vec<String>) {
        let whole = streamapp::digest(channel::full(self.large.clone())).await.unwrap();
        digests.iter().for_each(|digest| assert_eq!(*digest, whole));
    }
}

fn message() -> Body {
    channel::full(MESSAGE)
}

async fn begin((channel, media_type): &(Channel, &'static str), path: &str) -> Response<Incoming> {
    channel.post(path, media_type, message).await.expect(path)
}

/// Returns the app's digest of the upload.
async fn upload((channel, media_type): (Channel, &'static str), path: &'static str, body: Bytes) -> String {
    let response = channel.post(path, media_type, || channel::full(body.clone())).await.expect(path);
    let (digest, _) = channel::rest(response.into_body()).await.expect(path);
    String::from_utf8(digest.into()).unwrap()
}

async fn expire(clients: &[(Channel, &'static str)]) {
    for wave in clients.chunks(WAVE) {
        let calls =
            wave.iter().map(|(channel, media_type)| timeout(DEADLINE, channel.post("/hang", media_type, message)));
        for call in join_all(calls).await {
            assert!(call.is_err(), "a call has ended before its deadline: {call:?}");
        }
    }
}
