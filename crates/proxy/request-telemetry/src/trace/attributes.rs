//! A request's span attributes.

use crate::arrival::{Arrival, split_host};
use crate::component::Component;
use crate::metrics::{Attribute, Method, method_name};

/// The method attribute, plus the original text if the method is non-standard.
pub(super) fn of_method(method: &str) -> Vec<(&'static str, Attribute)> {
    let label = method.parse().map_or("", |method| method_name(Method::of(&method)));
    let mut all = vec![("http.request.method", Attribute::Text(label.to_owned()))];
    if label != method {
        all.push(("http.request.method_original", Attribute::Text(method.to_owned())));
    }
    all
}

/// The attributes of a server span.
pub(super) fn of_request(arrival: &Arrival<'_>, component: Component) -> Vec<(&'static str, Attribute)> {
    let text_of = |text: &str| Attribute::Text(text.to_owned());
    let (host, port) = split_host(arrival.head.host());
    let peer = arrival.peer();
    let mut all = vec![("server.address", text_of(host))];
    all.extend(of_method(arrival.head.method.as_str()));
    all.push(("url.scheme", text_of(if arrival.tls { "https" } else { "http" })));
    if let Some(port) = port {
        all.push(("server.port", Attribute::Int(i64::from(port))));
    }
    all.push(("network.peer.address", text_of(&peer.ip().to_string())));
    all.push(("network.peer.port", Attribute::Int(i64::from(peer.port()))));
    let agent = arrival.text("user-agent");
    if !agent.is_empty() {
        all.push(("user_agent.original", text_of(agent)));
    }
    let forwarded = arrival.text("x-forwarded-for").split(',').next().unwrap_or("").trim();
    let client = if forwarded.is_empty() { peer.ip().to_string() } else { forwarded.to_owned() };
    all.push(("client.address", Attribute::Text(client)));
    all.push(("url.path", text_of(arrival.head.path_and_query().0)));
    all.push(("network.protocol.version", text_of(&arrival.protocol()["HTTP/".len()..])));
    if component == Component::Sidecar {
        all.push(("kn.route.tag", text_of(arrival.route_tag())));
    }
    all
}
