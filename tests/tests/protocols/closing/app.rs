//! An HTTP/1 app that treats each request and its connection as the request says, and keeps a record.

use super::ms;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tests::support::wire::h1::Conn;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// The header that holds a request's [`Script`].
pub(super) const SCRIPT: &str = "x-script";
/// How long an app that has exited refuses connections.
const RESTART: Duration = ms(200);

#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub(super) struct Script {
    pub(super) id: u64,
    /// The time before the response.
    pub(super) work: Duration,
    pub(super) response_bytes: usize,
    pub(super) fate: Fate,
}

/// What becomes of the connection. A duration starts with the response, and the app reads nothing during it.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Serialize)]
pub(super) enum Fate {
    #[default]
    Keep,
    Close(Duration),
    /// Further requests are still read and run, as by Node after `socket.end()`.
    HalfClose(Duration),
    Reset(Duration),
    /// It closes without a response.
    Drop,
    /// The app exits without a response, the first time that it gets the request.
    Exit,
}

/// What the app has done with one request.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Record {
    pub(super) deliveries: usize,
    pub(super) has_responded: bool,
    /// How many requests its last connection had carried before it.
    pub(super) earlier_requests: usize,
    pub(super) body_bytes: usize,
}

#[derive(Default)]
struct State {
    records: Mutex<HashMap<u64, Record>>,
    exit: Notify,
}

pub(super) struct App {
    pub(super) address: SocketAddr,
    state: Arc<State>,
}

impl App {
    /// Listens on all addresses.
    pub(super) async fn start() -> App {
        App::on(TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0)).await.unwrap())
    }

    pub(super) fn on(listener: TcpListener) -> App {
        let address = (Ipv4Addr::LOCALHOST, listener.local_addr().unwrap().port()).into();
        let state = Arc::<State>::default();
        tokio::spawn(run(listener, state.clone()));
        App { address, state }
    }

    pub(super) fn record(&self, id: u64) -> Record {
        self.state.records.lock().unwrap().get(&id).copied().unwrap_or_default()
    }
}

async fn run(mut listener: TcpListener, state: Arc<State>) {
    let address = listener.local_addr().unwrap();
    loop {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => drop(connections.spawn(serve(accepted.unwrap().0, state.clone()))),
                () = state.exit.notified() => break,
            }
        }
        connections.shutdown().await;
        drop(listener);
        sleep(RESTART).await;
        listener = TcpListener::bind(address).await.unwrap();
    }
}

async fn serve(stream: TcpStream, state: Arc<State>) {
    let mut connection = Conn::over(stream);
    for earlier_requests in 0.. {
        let Some((head, body)) = connection.request().await else { return };
        let script: Script = head.get(SCRIPT).map(|json| serde_json::from_str(json).unwrap()).unwrap_or_default();
        let deliveries = state.record(script.id, |record| {
            record.deliveries += 1;
            record.earlier_requests = earlier_requests;
            record.body_bytes = body.len();
            record.deliveries
        });
        sleep(script.work).await;
        match script.fate {
            Fate::Drop => return,
            Fate::Exit if deliveries == 1 => return state.exit.notify_one(),
            _ => {}
        }
        let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", script.response_bytes);
        if connection.send(&[head.into_bytes(), vec![b'x'; script.response_bytes]].concat()).await.is_err() {
            return;
        }
        state.record(script.id, |record| record.has_responded = true);
        match script.fate {
            Fate::Close(after) => return sleep(after).await,
            Fate::Reset(after) => {
                connection.stream.set_zero_linger().unwrap();
                return sleep(after).await;
            }
            Fate::HalfClose(after) => {
                sleep(after).await;
                let _ = connection.stream.shutdown().await;
            }
            Fate::Keep | Fate::Drop | Fate::Exit => {}
        }
    }
}

impl State {
    fn record<T>(&self, id: u64, change: impl FnOnce(&mut Record) -> T) -> T {
        change(self.records.lock().unwrap().entry(id).or_default())
    }
}
