//! Reads access logs: the common and combined formats of nginx and Apache, and JSON lines.

use super::arrivals::Arrivals;
use super::csv::times;
use super::request_time::{SECONDS, millis};
use super::services::Services;
use super::stream::Stream;
use super::{Error, Options};
use crate::load::Profile;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

/// Lines in which a first request is looked for. A container's log begins with other lines.
const SAMPLE: usize = 1000;

/// A line of our access log, or of nginx's, Caddy's or Traefik's in JSON. Values may be text or numbers.
#[derive(Deserialize)]
struct Json<'a> {
    #[serde(borrow)]
    time: Option<&'a RawValue>,
    #[serde(alias = "@timestamp")]
    timestamp: Option<&'a RawValue>,
    time_iso8601: Option<&'a RawValue>,
    time_local: Option<&'a RawValue>,
    ts: Option<&'a RawValue>,
    #[serde(rename = "StartUTC")]
    start: Option<&'a RawValue>,
    /// One of these three tells a request from the process's own messages.
    #[serde(alias = "DownstreamStatus")]
    status: Option<IgnoredAny>,
    /// The request line, or in Caddy's log an object.
    request: Option<&'a RawValue>,
    method: Option<IgnoredAny>,
    duration_ms: Option<&'a RawValue>,
    /// The second name is our sidecar's. Both come with the time of the request's end.
    #[serde(alias = "duration_seconds")]
    request_time: Option<&'a RawValue>,
    #[serde(rename = "Duration")]
    nanoseconds: Option<&'a RawValue>,
    /// In the unit that the user gives. Caddy writes seconds, or a text such as `1.5ms`.
    duration: Option<&'a RawValue>,
    route: Option<&'a RawValue>,
    backend: Option<&'a RawValue>,
    #[serde(alias = "RequestHost")]
    host: Option<&'a RawValue>,
    http_host: Option<&'a RawValue>,
    vhost: Option<&'a RawValue>,
    server_name: Option<&'a RawValue>,
}

#[derive(Deserialize)]
struct CaddyRequest<'a> {
    #[serde(borrow)]
    host: Option<&'a RawValue>,
}

struct Request<'a> {
    time: &'a str,
    /// In seconds.
    duration: Option<f64>,
    /// The line has a duration that cannot be read without its unit.
    lacks_unit: bool,
    /// nginx, Caddy and our sidecar log the time at which a request ended.
    time_is_end: bool,
    /// The route and the backend.
    names: [&'a str; 2],
    host: &'a str,
}

pub(super) fn is_log(head: &str) -> bool {
    head.lines().take(SAMPLE).any(|line| line.starts_with("{\"") || line.starts_with("{ ") || combined(line).is_some())
}

pub(super) fn read(stream: Stream<'_>, options: &Options, services: &mut Services) -> Result<Profile, Error> {
    let mut arrivals = Arrivals::default();
    let mut skipped = None;
    let mut lacks_unit = false;
    // Many lines in a row have the same time.
    let mut last = (String::new(), None);
    stream.lines(|line, text| {
        let request = if text.starts_with('{') { json(text, options) } else { combined(text) };
        if let Some(request) = request.as_ref().filter(|request| request.time != last.0) {
            last.0.replace_range(.., request.time);
            last.1 = times::of_log(request.time);
        }
        let Some((request, at)) = request.zip(last.1) else {
            skipped.get_or_insert((0_u64, line)).0 += 1;
            return Ok(());
        };
        lacks_unit |= request.lacks_unit;
        let before = if request.time_is_end { millis(request.duration) } else { 0 };
        // One site is logged with and without a port, and in the case that each client chose.
        let host = request.host.to_ascii_lowercase();
        let names = request.names.into_iter().chain([without_port(&host), &host, request.host]);
        if services.admits(names) { arrivals.add(line, at - before, request.duration) } else { Ok(()) }
    })?;
    if arrivals.seconds() == 0
        && let Some((_, first)) = skipped
    {
        return Err(Error::at(
            first,
            "no line is a request; a line of JSON needs a `time`, and a `status` or `method`",
        ));
    }
    let mut profile = arrivals.finish("an access log")?;
    let note =
        |(count, first)| format!("Skipped the lines that are not requests; found {count}, the first at line {first}.");
    profile.notes.extend(skipped.map(note));
    if lacks_unit {
        profile.notes.push("Ignored each `duration` whose unit is unknown; give it with --duration-unit.".to_owned());
    }
    Ok(profile)
}

fn without_port(host: &str) -> &str {
    let has_port = |(_, port): &(&str, &str)| port.bytes().all(|byte| byte.is_ascii_digit());
    host.rsplit_once(':').filter(has_port).map_or(host, |(name, _)| name)
}

/// `… [10/Oct/2026:13:55:36 +0000] "GET / HTTP/1.1" 200 …`, with anything before it.
fn combined(line: &str) -> Option<Request<'_>> {
    let (before, rest) = line.split_once("] \"")?;
    let (_, time) = before.rsplit_once('[').filter(|(_, time)| time.starts_with(|c: char| c.is_ascii_digit()))?;
    // The request, the referrer and the user agent are in quotes, which nginx escapes in them.
    let unquoted = rest.split('"').skip(1).step_by(2).skip(2).flat_map(|part| part.split(' '));
    let duration = unquoted.filter_map(request_time).next();
    time.contains(':').then_some(Request {
        time,
        duration,
        lacks_unit: false,
        time_is_end: true,
        names: [""; 2],
        host: "",
    })
}

/// nginx's `$request_time` is the first field after the user agent that has three decimals.
fn request_time(field: &str) -> Option<f64> {
    let number = field.strip_prefix("rt=").or(field.strip_prefix("request_time=")).unwrap_or(field);
    number.split_once('.').filter(|(_, decimals)| decimals.len() == 3)?;
    seconds(number, 1.0)
}

/// Leaves out what no request takes, such as a Unix time.
fn seconds(number: &str, unit: f64) -> Option<f64> {
    number.parse().ok().map(|count: f64| count * unit).filter(|seconds| SECONDS.contains(seconds))
}

/// The seconds of a text such as `1m3.5s`.
fn with_unit(text: &str) -> Option<f64> {
    let seconds = model::duration::parse(text).ok()?.as_secs_f64();
    (text.ends_with('s') && SECONDS.contains(&seconds)).then_some(seconds)
}

fn json<'a>(line: &'a str, options: &Options) -> Option<Request<'a>> {
    let line: Json<'a> = serde_json::from_str(line).ok()?;
    if line.status.or(line.method).is_none() && line.request.is_none() {
        return None;
    }
    let is_caddy = line.ts.is_some() && line.request.is_some_and(|request| request.get().starts_with('{'));
    let of_caddy = || serde_json::from_str::<CaddyRequest<'a>>(line.request?.get()).ok()?.host;
    let host = line.host.or(line.http_host).or(line.vhost).or(line.server_name).or_else(of_caddy);
    let text = |value: &'a RawValue| value.get().trim_matches('"');
    let time = line.start.or(line.time).or(line.timestamp).or(line.time_iso8601).or(line.time_local).or(line.ts)?;
    let known = [(line.duration_ms, 1e-3), (line.request_time, 1.0), (line.nanoseconds, 1e-9)];
    let unit = options.duration_unit.or(is_caddy.then_some(1.0));
    let mut durations = known.into_iter().chain(unit.map(|unit| (line.duration, unit)));
    let duration = durations.find_map(|(value, unit)| seconds(text(value?), unit));
    let duration = duration.or_else(|| with_unit(text(line.duration?)));
    Some(Request {
        time: text(time),
        duration,
        lacks_unit: duration.is_none() && line.duration.is_some() && options.duration_unit.is_none(),
        time_is_end: is_caddy || line.request_time.is_some(),
        names: [line.route, line.backend].map(|name| name.map_or("", text)),
        host: host.map_or("", text),
    })
}
