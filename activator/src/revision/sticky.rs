//! Sticky sessions: how a client carries the tag of its pod.
//!
//! A tag is only ever compared with the tags of a service's own pods, so it needs no signature.

use http_proxy::message::fields::Fields;
use http_proxy::message::request::RequestHead;
use lru::LruCache;
use parking_lot::Mutex;
use ring::digest::{Context, SHA256};
use routes::rule::Sessions;
use routes::service::Affinity;
use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::SystemTime;

/// A tagged id is this prefix, the tag, a dot and the app's id.
const ID_PREFIX: &[u8] = b"zs";
/// The most tags in a route's cookie. Several Services may share the cookie, and each needs its own tag.
const TAGS_MAX: usize = 8;
/// The most addresses whose pods a service remembers. The one that has been silent longest is forgotten first.
const ADDRESSES_MAX: NonZeroUsize = NonZeroUsize::new(16_384).unwrap();

/// Names one pod, in hexadecimal digits. Every activator derives the same tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Tag([u8; 16]);

impl Tag {
    /// The hash must not change between releases, or an upgrade would end all sessions.
    pub(crate) fn of(parts: &[&[u8]]) -> Tag {
        let mut hash = Context::new(&SHA256);
        for part in parts {
            hash.update(part);
            hash.update(b"\n");
        }
        let hash = hash.finish();
        Tag(std::array::from_fn(|index| b"0123456789abcdef"[usize::from(hash.as_ref()[index] & 0xf)]))
    }

    fn parse(text: &[u8]) -> Option<Tag> {
        let digits: [u8; 16] = text.try_into().ok()?;
        digits.iter().all(u8::is_ascii_hexdigit).then_some(Tag(digits))
    }

    /// Parses the value of a route's cookie. Returns no tag if the value is not ours.
    fn parse_list(text: &[u8]) -> Vec<Tag> {
        let tags: Option<Vec<_>> = items(text, b'.').take(TAGS_MAX).map(Tag::parse).collect();
        tags.unwrap_or_default()
    }
}

/// Where the clients of a service or of a route carry the tag.
pub(crate) enum Carrier {
    /// In front of the id in this header, whose name is in lower case.
    Header(String),
    /// In our own cookie, which is set together with the app's if that is named.
    Cookie { ours: String, apps: Option<String> },
    /// Like `Header`, for a route's sessions. If the app issues no id, the tag stands alone.
    RouteHeader(String),
    /// In the cookie that a route names. As behind ingress-nginx, the app sees it, and may have set it itself.
    RouteCookie { name: String, attributes: Vec<String> },
    /// Nowhere: the activator remembers the pod of each address, as kube-proxy does for `sessionAffinity: ClientIP`.
    Address(Mutex<LruCache<IpAddr, Tag>>),
}

/// What a request has said about its session.
#[derive(Default)]
pub(crate) struct Presented {
    pub(crate) tag: Option<Tag>,
    /// All tags of a route's cookie, newest first.
    pub(crate) listed: Vec<Tag>,
    /// An id without a tag, which the client has chosen itself or has from somebody else.
    pub(crate) own_id: Option<Box<[u8]>>,
    is_https: bool,
    /// Only for [`Carrier::Address`].
    address: Option<IpAddr>,
}

/// The state of a request to a sticky service.
pub(crate) struct Sticky {
    pub(crate) carrier: Arc<Carrier>,
    pub(crate) presented: Presented,
    /// The tag of the latest attempt's pod.
    pub(crate) served_by: Option<Tag>,
}

impl Sticky {
    #[inline(never)]
    pub(crate) fn filter_response(&self, response: &mut Fields) {
        if let Some(pod) = self.served_by {
            self.carrier.issue(&self.presented, pod, response);
        }
    }
}

impl Carrier {
    /// Returns `None` unless the affinity is sticky.
    pub(crate) fn new(affinity: &Affinity, namespace: &str, service: &str) -> Option<Carrier> {
        if !affinity.sticky {
            return None;
        }
        if let Some(name) = &affinity.header {
            return Some(Carrier::Header(name.to_ascii_lowercase()));
        }
        // A browser shares cookies between the ports and paths of a host, so each service needs a name of its own.
        let Tag(digits) = Tag::of(&[namespace.as_bytes(), service.as_bytes()]);
        let ours = format!("zeroscale-{}", digits[..8].escape_ascii());
        Some(Carrier::Cookie { ours, apps: affinity.cookie.clone() })
    }

    pub(crate) fn of_route(sessions: &Sessions) -> Carrier {
        match sessions.clone() {
            Sessions::Cookie { name, attributes } => Carrier::RouteCookie { name, attributes },
            Sessions::Header(name) => Carrier::RouteHeader(name.to_string()),
        }
    }

    pub(crate) fn of_addresses() -> Carrier {
        Carrier::Address(Mutex::new(LruCache::sparse(ADDRESSES_MAX)))
    }

    /// Returns whether the request has a tag that `is_known` accepts.
    pub(crate) fn has_tag(&self, head: &RequestHead, is_known: impl Fn(Tag) -> bool) -> bool {
        match self {
            Carrier::RouteCookie { name, .. } => {
                Tag::parse_list(cookie(name, head).unwrap_or_default()).into_iter().any(is_known)
            }
            Carrier::Header(name) | Carrier::RouteHeader(name) => {
                head.header(name).and_then(split_id).is_some_and(|(tag, _)| is_known(tag))
            }
            Carrier::Cookie { ours, .. } => {
                cookie(ours, head).and_then(|value| value.try_into().ok()).map(Tag).is_some_and(is_known)
            }
            // A Service's affinity does not choose between Services.
            Carrier::Address(_) => false,
        }
    }

    /// Takes the tag out of a request, so that the app sees only what it has issued.
    pub(crate) fn take(
        &self,
        head: &mut RequestHead,
        is_https: impl FnOnce(&RequestHead) -> bool,
        address: impl FnOnce(&RequestHead) -> IpAddr,
    ) -> Presented {
        let mut presented = Presented::default();
        match self {
            Carrier::Address(pods) => {
                let address = presented.address.insert(address(head));
                presented.tag = pods.lock().get(address).copied();
            }
            Carrier::RouteCookie { name, .. } => {
                let mut pairs = head.header_values("cookie").flat_map(|line| items(line, b';'));
                let value = pairs.find_map(|pair| cookie_value(pair, name)).unwrap_or_default();
                presented.listed = Tag::parse_list(value);
                presented.tag = presented.listed.first().copied();
                if presented.tag.is_none() && !value.is_empty() {
                    presented.own_id = Some(value.into());
                }
                presented.is_https = is_https(head);
            }
            Carrier::Header(name) | Carrier::RouteHeader(name) => head.replace_values(name, |value| {
                let Some((tag, id)) = split_id(value) else {
                    presented.own_id = Some(value.into());
                    return None;
                };
                presented.tag.get_or_insert(tag);
                Some(id.to_vec())
            }),
            Carrier::Cookie { ours, .. } => {
                head.replace_values("cookie", |line| without_cookie(line, ours, &mut presented.tag));
                presented.is_https = is_https(head);
            }
        }
        presented
    }

    /// Gives the client the tag of the `pod` that has responded, if the response calls for that.
    fn issue(&self, presented: &Presented, pod: Tag, response: &mut Fields) {
        match self {
            Carrier::Address(pods) => {
                if let Some(address) = presented.address
                    && presented.tag != Some(pod)
                {
                    pods.lock().put(address, pod);
                }
            }
            Carrier::RouteCookie { name, attributes } => {
                // To overwrite the app's own cookie would end its session.
                let is_apps = presented.own_id.is_some()
                    || response.header_values("set-cookie").any(|line| cookie_value(line, name).is_some());
                // A public page gets the cookie too, or its scripts could come from another release.
                if presented.tag != Some(pod) && !is_apps {
                    let attributes = attributes.iter().map(String::as_bytes);
                    let others = presented.listed.iter().filter(|tag| **tag != pod);
                    let tags = Vec::from_iter([&pod].into_iter().chain(others).take(TAGS_MAX).map(|tag| &tag.0[..]));
                    response.append_header(
                        "set-cookie",
                        &set_cookie(name, &tags.join(&b'.'), attributes, presented.is_https),
                    );
                }
            }
            Carrier::RouteHeader(name) if response.header_values(name).next().is_none() => {
                if presented.tag != Some(pod) && presented.own_id.is_none() {
                    response.append_header(name, &[ID_PREFIX, &pod.0, b"."].concat());
                }
            }
            Carrier::Header(name) | Carrier::RouteHeader(name) => response.replace_values(name, |id| {
                let is_issued = !id.is_empty() && presented.own_id.as_deref() != Some(id);
                is_issued.then(|| [ID_PREFIX, &pod.0, b".", id].concat())
            }),
            Carrier::Cookie { ours, apps: Some(apps) } => {
                // With the same attributes, our cookie goes wherever the app's goes, and ends with it.
                let of_app = response.header_values("set-cookie").filter_map(|line| cookie_value(line, apps));
                let lines: Vec<_> = of_app
                    .map(|rest| set_cookie(ours, &pod.0, items(rest, b';').skip(1), presented.is_https))
                    .collect();
                for line in lines {
                    response.append_header("set-cookie", &line);
                }
            }
            Carrier::Cookie { ours, apps: None } => {
                if presented.tag != Some(pod) && !is_for_shared_caches(response) {
                    response
                        .append_header("set-cookie", &set_cookie(ours, &pod.0, [&b"Path=/"[..]], presented.is_https));
                }
            }
        }
    }
}

/// Returns the value of the first cookie with this name.
pub(crate) fn cookie<'h>(name: &str, head: &'h RequestHead) -> Option<&'h [u8]> {
    head.header_values("cookie").flat_map(|line| items(line, b';')).find_map(|pair| cookie_value(pair, name))
}

/// Returns what follows `NAME=`.
fn cookie_value<'p>(pair: &'p [u8], name: &str) -> Option<&'p [u8]> {
    pair.strip_prefix(name.as_bytes())?.strip_prefix(b"=")
}

fn items(list: &[u8], separator: u8) -> impl Iterator<Item = &[u8]> {
    list.split(move |byte| *byte == separator).map(<[u8]>::trim_ascii)
}

/// Splits a tagged id into the tag and the app's id.
fn split_id(value: &[u8]) -> Option<(Tag, &[u8])> {
    let (digits, rest) = value.strip_prefix(ID_PREFIX)?.split_first_chunk()?;
    Some((Tag(*digits), rest.strip_prefix(b".")?))
}

/// Returns a `Cookie` line without the cookies of this name, or `None` if it has none. The first sets `tag`.
fn without_cookie(line: &[u8], name: &str, tag: &mut Option<Tag>) -> Option<Vec<u8>> {
    let mut kept = Vec::with_capacity(line.len() + 1);
    let mut start = 0;
    for end in memchr::memchr_iter(b';', line).chain([line.len()]) {
        let pair = &line[start..end];
        start = end + 1;
        if let Some(value) = cookie_value(pair.trim_ascii(), name) {
            *tag = tag.or(value.try_into().ok().map(Tag));
            continue;
        }
        kept.extend_from_slice(if kept.is_empty() { pair.trim_ascii_start() } else { pair });
        kept.push(b';');
    }
    kept.pop();
    (kept.len() < line.len()).then_some(kept)
}

fn set_cookie<'a>(name: &str, value: &[u8], attributes: impl IntoIterator<Item = &'a [u8]>, is_https: bool) -> Vec<u8> {
    let mut attributes: Vec<_> = attributes.into_iter().filter(|attribute| !attribute.is_empty()).collect();
    let required: &[&[u8]] = if is_https { &[b"HttpOnly", b"Secure"] } else { &[b"HttpOnly"] };
    attributes.retain(|attribute| !required.iter().any(|flag| flag.eq_ignore_ascii_case(attribute)));
    attributes.extend(required);
    [name.as_bytes(), b"=", value, b"; ", &attributes.join(&b"; "[..])].concat()
}

/// Returns whether the response invites a shared cache to store it. With a cookie, the cache would either not store
/// it, or give one pod's tag to everyone.
fn is_for_shared_caches(response: &Fields) -> bool {
    let verdict = |name| allows_sharing(response.header_values(name).flat_map(|line| items(line, b',')));
    if ["cdn-cache-control", "surrogate-control"].into_iter().any(|name| verdict(name) == Some(true)) {
        return true;
    }
    let mut expiry = response.header_values("expires").filter_map(|date| str::from_utf8(date).ok());
    let is_fresh = |date| httpdate::parse_http_date(date).is_ok_and(|date| date > SystemTime::now());
    verdict("cache-control").unwrap_or_else(|| expiry.any(is_fresh))
}

/// Returns `None` if the cache directives do not say.
fn allows_sharing<'d>(directives: impl Iterator<Item = &'d [u8]>) -> Option<bool> {
    let mut is_marked = false;
    let mut has_lifetime = None;
    for directive in directives {
        match &directive.to_ascii_lowercase()[..] {
            b"private" | b"no-store" => return Some(false),
            b"no-cache" | b"max-age=0" => has_lifetime = Some(false),
            other if other.starts_with(b"max-age=") => has_lifetime = has_lifetime.or(Some(true)),
            other => is_marked |= other == b"public" || other.starts_with(b"s-maxage="),
        }
    }
    if is_marked { Some(true) } else { has_lifetime }
}

#[cfg(test)]
mod tests {
    use super::*;

    const POD: Tag = Tag(*b"0123456789abcdef");

    fn issued(carrier: &Carrier, presented: &Presented, lines: &str) -> Vec<String> {
        let fields = lines.lines().map(|line| line.split_once(": ").unwrap());
        let mut response = Fields::default();
        fields.for_each(|(name, value)| response.append_header(name, value.as_bytes()));
        carrier.issue(presented, POD, &mut response);
        let response = response.to_map();
        let values = response.values().map(|value| value.to_str().unwrap().replace("0123456789abcdef", "TAG"));
        values.filter(|value| value.contains("TAG")).collect()
    }

    #[test]
    fn tags_are_the_same_in_every_release() {
        assert_eq!(Tag::of(&[b"a", b"b"]), Tag(*b"119da16f595c649f"));
    }

    #[test]
    fn other_cookies_reach_the_app_byte_for_byte() {
        for (sent, seen) in [
            ("ours=TAG", Some("")),
            ("ours=TAG; a=1", Some("a=1")),
            ("a=1;b=\"x y\";  c; ours=TAG", Some("a=1;b=\"x y\";  c")),
            ("a=1; ours=short; ours=TAG; b=2;", Some("a=1; b=2;")),
            ("yours=TAG; ours2=TAG; a=ours=TAG;", None),
        ] {
            let mut tag = None;
            let kept = without_cookie(sent.replace("TAG", "0123456789abcdef").as_bytes(), "ours", &mut tag);
            assert_eq!((kept.as_deref(), tag), (seen.map(str::as_bytes), seen.map(|_| POD)), "{sent}");
        }
    }

    #[test]
    fn our_cookie_has_the_scope_and_life_of_the_apps() {
        let carrier = Carrier::Cookie { ours: "ours".into(), apps: Some("id".into()) };
        for (apps, is_https, ours) in [
            ("id=1", false, &["ours=TAG; HttpOnly"][..]),
            ("id=1; httponly;Path=/a; secure;", true, &["ours=TAG; Path=/a; HttpOnly; Secure"]),
            ("id=; Max-Age=0; SameSite=None; Secure", false, &["ours=TAG; Max-Age=0; SameSite=None; Secure; HttpOnly"]),
            ("id2=1; id=1", false, &[]),
        ] {
            let presented = Presented { is_https, ..Presented::default() };
            assert_eq!(issued(&carrier, &presented, &format!("set-cookie: {apps}")), ours);
        }
    }

    #[test]
    fn a_response_for_shared_caches_gets_no_cookie() {
        let carrier = Carrier::Cookie { ours: "ours".into(), apps: None };
        for (lines, cookies) in [
            ("", 1),
            ("cache-control: max-age=60, Private", 1),
            ("cache-control: max-age=0\nexpires: Fri, 01 Jan 2100 00:00:00 GMT", 1),
            ("expires: 0", 1),
            ("expires: Fri, 01 Jan 2100 00:00:00 GMT", 0),
            ("cache-control: max-age=60", 0),
            ("cache-control: max-age=0\ncache-control: PUBLIC", 0),
            ("cache-control: max-age=0,s-maxage=9", 0),
            ("cache-control: no-store\ncdn-cache-control: max-age=9", 0),
        ] {
            assert_eq!(issued(&carrier, &Presented::default(), lines).len(), cookies, "{lines}");
        }
    }

    #[test]
    fn an_id_that_the_app_only_echoes_stays_as_it_is() {
        let carrier = Carrier::Header("id".into());
        let presented = Presented { own_id: Some(b"mine"[..].into()), ..Presented::default() };
        assert_eq!(issued(&carrier, &presented, "id: mine\nid: new"), ["zsTAG.new"]);
    }
}
