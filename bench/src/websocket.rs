//! As much of WebSocket as a benchmark needs: the handshake, and one message in each direction.

use anyhow::ensure;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::LazyLock;
use tungstenite::handshake::client::generate_key;
use tungstenite::handshake::derive_accept_key;
use tungstenite::protocol::frame::Frame;
use tungstenite::protocol::frame::coding::{Data, OpCode};

const MESSAGE_BYTES: usize = 128;

pub(crate) static FROM_CLIENT: LazyLock<Vec<u8>> = LazyLock::new(|| frame(Some(*b"mask")));
pub(crate) static FROM_APP: LazyLock<Vec<u8>> = LazyLock::new(|| frame(None));

fn frame(mask: Option<[u8; 4]>) -> Vec<u8> {
    let mut frame = Frame::message(vec![b'x'; MESSAGE_BYTES], OpCode::Data(Data::Binary), true);
    frame.header_mut().mask = mask;
    let mut bytes = Vec::new();
    frame.format(&mut bytes).expect("a Vec takes every write");
    bytes
}

/// The client's side of the handshake, on a blocking socket.
pub(crate) fn upgrade(mut socket: &TcpStream, path: &str) -> anyhow::Result<()> {
    let request = format!(
        "GET {path} HTTP/1.1\r\nHost: r0.example\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {}\r\n\r\n",
        generate_key()
    );
    socket.write_all(request.as_bytes())?;
    let mut response = [0; 4096];
    let length = socket.read(&mut response)?;
    let response = String::from_utf8_lossy(&response[..length]);
    ensure!(response.starts_with("HTTP/1.1 101") && response.ends_with("\r\n\r\n"), "no upgrade: {response}");
    Ok(())
}

/// The app's response to a handshake with this key.
pub(crate) fn accept(key: &[u8]) -> String {
    format!(
        "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Accept: {}\r\n\r\n",
        derive_accept_key(key)
    )
}
