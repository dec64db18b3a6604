//! A well-behaved client.

use bytes::Bytes;
use fastrand::Rng;
use http::Version;
use http_body_util::BodyExt;
use http_body_util::channel::{Channel as Pipe, Sender};
use hyper::body::Incoming;
use std::cell::Cell;
use tests::support::streamapp::{self, MESSAGE};
use tests::support::wire::channel::{self, Channel};

/// One request, and what it has got directly from the app.
struct Exchange {
    path: &'static str,
    media_type: &'static str,
    body: Bytes,
    direct: String,
}

impl Exchange {
    async fn send(&self, channel: &Channel) -> anyhow::Result<String> {
        let response = channel.post(self.path, self.media_type, || channel::full(self.body.clone())).await?;
        Ok(format!("{} {}", response.status(), streamapp::digest(response.into_body()).await?))
    }
}

/// It holds a watch and a duplex stream from start to end, and repeats its requests.
pub(super) struct Bystander {
    channel: Channel,
    exchanges: Vec<Exchange>,
    watch: Incoming,
    chat: (Sender<Bytes>, Incoming),
}

impl Bystander {
    pub(super) async fn start(channel: Channel, direct: &Channel, rpc: &'static str, rng: &mut Rng) -> Bystander {
        let stream_type = if channel.version == Version::HTTP_2 { rpc } else { "text/plain" };
        let mut exchanges = Vec::new();
        for media_type in ["text/plain", stream_type] {
            let sizes = [rng.usize(..100), rng.usize(100..70_000), rng.usize(70_000..600_000)];
            for (path, size) in ["/digest", "/echo", "/digest"].into_iter().zip(sizes).chain([("/chunks/3", 0)]) {
                let body = Bytes::from(crate::support::payload(size));
                let mut exchange = Exchange { path, media_type, body, direct: String::new() };
                exchange.direct = exchange.send(direct).await.unwrap();
                exchanges.push(exchange);
            }
        }
        let watch = channel.post("/watch", stream_type, || channel::full("")).await.unwrap().into_body();
        let (sender, body) = Pipe::new(1);
        let body = Cell::new(Some(body.boxed()));
        let echo = channel.post("/echo", stream_type, || body.take().expect("nothing has retired the connection"));
        let chat = (sender, echo.await.unwrap().into_body());
        Bystander { channel, exchanges, watch, chat }
    }

    pub(super) async fn check(&mut self) {
        let who = &self.channel.version;
        for exchange in &self.exchanges {
            let what = format!("{who:?} {} {} with {} bytes", exchange.path, exchange.media_type, exchange.body.len());
            assert_eq!(exchange.send(&self.channel).await.expect(&what), exchange.direct, "{what}");
        }
        let (sender, echo) = &mut self.chat;
        sender.send_data(MESSAGE.into()).await.expect("the duplex stream is open");
        assert_eq!(channel::next_data(echo).await.expect("the duplex stream goes on"), MESSAGE, "{who:?}");
        // What has piled up does not show that the watch is still open.
        while let Some(frame) = futures::FutureExt::now_or_never(self.watch.frame()) {
            assert!(
                frame.is_some_and(|frame| frame.is_ok_and(|frame| frame.is_data())),
                "{who:?}: the watch has ended"
            );
        }
        channel::next_data(&mut self.watch).await.expect("the watch goes on");
    }
}
