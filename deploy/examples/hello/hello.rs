//! The tutorials' sample app. It needs only the standard library, so `rustc` alone builds it.
//!
//! It listens on `HOST` (127.0.0.1) and `PORT` (8080), and responds with `GREETING`. `/slow` takes one second.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;
use std::{env, thread};

fn main() -> io::Result<()> {
    let address = format!("{}:{}", variable("HOST", "127.0.0.1"), variable("PORT", "8080"));
    let listener = TcpListener::bind(&address)?;
    println!("hello listens on {address}");
    for connection in listener.incoming() {
        let connection = connection?;
        thread::spawn(move || respond(&connection));
    }
    Ok(())
}

fn variable(name: &str, default: &str) -> String {
    env::var(name).unwrap_or_else(|_| default.to_owned())
}

/// Serves one request without a body.
fn respond(mut connection: &TcpStream) -> io::Result<()> {
    let lines = BufReader::new(connection).lines().map_while(Result::ok);
    let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
    // A TCP probe sends nothing.
    let Some(request_line) = head.first() else { return Ok(()) };
    if request_line.starts_with("GET /slow") {
        thread::sleep(Duration::from_secs(1));
    }
    let body = format!("{}\n", variable("GREETING", "Hello from zero"));
    let headers = format!("content-type: text/plain\r\ncontent-length: {}\r\nconnection: close", body.len());
    connection.write_all(format!("HTTP/1.1 200 OK\r\n{headers}\r\n\r\n{body}").as_bytes())
}
