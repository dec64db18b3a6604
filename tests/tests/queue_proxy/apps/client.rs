//! A client that keeps its connection.

use bytes::Bytes;
use http::{Method, Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use std::net::SocketAddr;
use tests::support::TIMEOUT;
use tokio::net::TcpStream;
use tokio::time::timeout;

pub(crate) struct Client(SendRequest<Full<Bytes>>);

impl Client {
    /// `None` when nobody listens.
    pub(crate) async fn open(address: SocketAddr) -> Option<Client> {
        let stream = TcpStream::connect(address).await.ok()?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await.ok()?;
        tokio::spawn(connection);
        Some(Client(sender))
    }

    /// The head of a response, and its body as it comes.
    pub(crate) async fn begin(
        &mut self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<Response<Incoming>, hyper::Error> {
        let request = Request::builder().method(method).uri(path).header("host", "apps.example");
        let exchange = async {
            self.0.ready().await?;
            self.0.send_request(request.body(Full::new(body)).expect("a request")).await
        };
        timeout(TIMEOUT, exchange).await.expect("an answer in time")
    }

    /// Status and body.
    pub(crate) async fn ask(&mut self, method: Method, path: &str, body: Bytes) -> Result<(u16, Bytes), hyper::Error> {
        let response = self.begin(method, path, body).await?;
        let status = response.status().as_u16();
        let body = timeout(TIMEOUT, response.into_body().collect()).await.expect("the whole answer in time")?;
        Ok((status, body.to_bytes()))
    }

    pub(crate) async fn get(&mut self, path: &str) -> Result<(u16, Bytes), hyper::Error> {
        self.ask(Method::GET, path, Bytes::new()).await
    }
}
