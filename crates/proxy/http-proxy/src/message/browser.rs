//! Tells a web page's request from a program's, on a port that only this machine can reach.
//!
//! Any page that the user opens can send requests to loopback. It cannot choose the port in `Host`, and it cannot
//! remove the headers in which the browser names it.

use super::head::{bare_host, without_port};
use super::request::RequestHead;
use std::net::IpAddr;

/// The names under which a container engine lets its containers reach this machine.
const ENGINE_NAMES: [&str; 2] = ["host.docker.internal", "host.containers.internal"];

/// True for a name that resolves to loopback whatever DNS says. `name` is in lower case, without a port.
pub fn is_loopback_name(name: &str) -> bool {
    let name = name.trim_end_matches('.');
    let is_address = name.trim_matches(['[', ']']).parse().is_ok_and(|address: IpAddr| address.is_loopback());
    is_address || name == "localhost" || name.ends_with(".localhost")
}

/// True if the request names this port under a foreign name, as a page does whose name now resolves to loopback
/// (DNS rebinding).
pub fn is_rebound(head: &RequestHead, port: u16) -> bool {
    let name = bare_host(head.host());
    names_port(head, port) && !is_loopback_name(&name) && !ENGINE_NAMES.contains(&&*name)
}

/// True if a browser has sent the request to this port for a page of another origin.
pub fn is_cross_origin(head: &RequestHead, port: u16) -> bool {
    let is_foreign = |origin: &[u8]| origin.strip_prefix(b"http://") != Some(head.host_bytes());
    let is_other_origin = match head.header("sec-fetch-site") {
        Some(site) => site != b"same-origin" && site != b"none",
        None => head.header("origin").is_some_and(is_foreign),
    };
    is_other_origin && names_port(head, port)
}

/// A browser names the port that it connects to. A program that passes on its visitor's `Host` names another one.
fn names_port(head: &RequestHead, port: u16) -> bool {
    let host = head.host();
    host[without_port(host).len()..].strip_prefix(':').is_some_and(|number| number.parse() == Ok(port))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Request;

    #[test]
    fn only_requests_that_a_page_can_send_are_taken_for_a_pages() {
        for (host, header, rebound, cross_origin) in [
            ("127.0.0.1:81", "accept: */*", false, false),
            ("[::1]:81", "origin: http://[::1]:81", false, false),
            ("LocalHost.:81", "sec-fetch-site: none", false, false),
            ("host.docker.internal:81", "accept: */*", false, false),
            ("shop.example", "origin: https://other.example", false, false),
            ("shop.example:8081", "sec-fetch-site: cross-site", false, false),
            ("page.example:81", "accept: */*", true, false),
            ("localhost.example:81", "origin: http://localhost.example:81", true, false),
            ("0.0.0.0:81", "accept: */*", true, false),
            ("127.0.0.1:81", "origin: null", false, true),
            ("127.0.0.1:81", "origin: http://127.0.0.1:82", false, true),
            ("a.localhost:81", "sec-fetch-site: same-site", false, true),
        ] {
            let (name, value) = header.split_once(": ").unwrap();
            let head = Request::get("/").header("host", host).header(name, value).body(()).unwrap().into_parts().0;
            let head = RequestHead::from(&head);
            assert_eq!((is_rebound(&head, 81), is_cross_origin(&head, 81)), (rebound, cross_origin), "{host} {header}");
        }
    }
}
