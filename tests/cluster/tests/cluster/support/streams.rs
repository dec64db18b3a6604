//! Clients that stay connected to the Service `web`, whose app is `fixture stopping`.

use super::*;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Client {
    WebSocket,
    Events,
    Grpc,
    /// Its response never begins.
    Request,
}

impl Client {
    pub(crate) const ALL: [Client; 4] = [Client::WebSocket, Client::Events, Client::Grpc, Client::Request];

    fn curl_arguments(self) -> &'static str {
        match self {
            Client::WebSocket => "web/open/websocket -H connection:upgrade -H upgrade:websocket",
            Client::Events => "web/open/events -H accept:text/event-stream",
            Client::Grpc => {
                "web/open/grpc --http2-prior-knowledge -H content-type:application/grpc -H te:trailers -d x"
            }
            Client::Request => "web/open/request -d x",
        }
    }

    /// The file with the head of its response.
    fn head(self) -> String {
        format!("/tmp/{self:?}.head")
    }
}

impl Namespace {
    /// Starts the client in the background.
    pub(crate) fn connect(&self, client: Client) {
        let (head, arguments) = (client.head(), client.curl_arguments());
        let curl = format!("curl -N --max-time 600 --dump-header {head} {arguments}");
        self.exec(&format!("busybox sh -c 'busybox rm -f {head}; busybox setsid {curl} >/dev/null 2>&1 </dev/null &'"));
    }

    pub(crate) fn has_response(&self, client: Client) -> bool {
        self.try_exec(&format!("busybox grep -E '^HTTP/[12.]+ (101|200)' {}", client.head()), b"").is_ok()
    }

    pub(crate) fn is_connected(&self, client: Client) -> bool {
        self.exec("busybox ps -o args").contains(&client.head())
    }

    pub(crate) fn disconnect_all(&self) {
        self.exec("busybox killall curl");
    }
}
