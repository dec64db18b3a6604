//! Load generators: wrk, oha and h2load for saturation, and our own for fixed rates and WebSocket.

use crate::load::{Outcome, Pace, Plan, Request};
use crate::peers::{Features, Protocol, myself};
use crate::process::find;
use crate::turns::{self, Finished};
use anyhow::{Context, bail};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// Beyond the time of the load itself.
const PATIENCE: Duration = Duration::from_secs(30);

/// A machine's own settings may prefer a curve that only some of the proxies then use.
const OPENSSL_DEFAULTS: (&str, &str) = ("OPENSSL_CONF", "/dev/null");

/// A wrk script that requests `count` hosts in turn.
const ROTATE_HOSTS: &str = r#"local requests, last = {}, 0
function init()
  for n = 1, count do requests[n] = wrk.format(nil, nil, {Host = "r" .. (n - 1) .. ".example"}) end
end
function request()
  last = last % count + 1
  return requests[last]
end
"#;

pub(crate) const BROWSER_HEADERS: [(&str, &str); 11] = [
    ("User-Agent", "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0"),
    ("Accept", "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"),
    ("Accept-Language", "en-GB,en;q=0.7,de;q=0.3"),
    ("Accept-Encoding", "gzip, deflate, br"),
    ("Referer", "https://shop.example/catalogue/items?page=3"),
    ("Cookie", "session=9f0c2b7a41de4c0d8f6b5a3e2d1c0b9a; theme=dark; region=eu-central; consent=all"),
    ("Authorization", "Bearer eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxMjM0NTY3ODkwIn0.c2lnbmF0dXJlLW9mLWEtdG9rZW4"),
    ("Cache-Control", "no-cache"),
    ("X-Request-Id", "3f1c9a52-7be0-4ac1-9c3e-1f2d3c4b5a69"),
    ("Traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"),
    ("If-None-Match", "\"5e4c-62f0b6c2a1d40\""),
];

/// What clients do.
#[derive(Clone, Debug)]
pub(crate) struct Work {
    pub(crate) protocol: Protocol,
    pub(crate) request: Request,
    pub(crate) connections: usize,
    /// Of each connection (HTTP/2).
    pub(crate) streams: usize,
    /// Our own client adapts only to the routes.
    pub(crate) features: Features,
}

impl Work {
    pub(crate) fn get(path: &str, expected: usize, connections: usize) -> Work {
        let request =
            Request { path: path.into(), headers: Vec::new(), body: None, expected, grpc: false, websocket: false };
        Work { protocol: Protocol::Http1, request, connections, streams: 1, features: Features::NONE }
    }

    pub(crate) fn h2c_unary() -> Work {
        Work::http2("/1k", Some(128), 1 << 10, 16)
    }

    pub(crate) fn h2c_64k() -> Work {
        Work::http2("/64k", None, 64 << 10, 4)
    }

    pub(crate) fn grpc_unary() -> Work {
        Work::grpc("/bench/Unary", 5 + (1 << 10), 16)
    }

    pub(crate) fn grpc_stream() -> Work {
        Work::grpc("/bench/Stream", 100 * (5 + 128), 4)
    }

    /// On four connections, each with this many streams.
    fn http2(path: &str, body: Option<usize>, expected: usize, streams: usize) -> Work {
        let mut work = Work { protocol: Protocol::Http2, streams, ..Work::get(path, expected, 4) };
        work.request.body = body;
        work
    }

    fn grpc(path: &str, expected: usize, streams: usize) -> Work {
        let mut work = Work::http2(path, Some(128), expected, streams);
        work.request.grpc = true;
        work.with_headers(&[("content-type", "application/grpc"), ("te", "trailers")])
    }

    pub(crate) fn with_headers(mut self, headers: &[(&str, &str)]) -> Work {
        self.request.headers.extend(headers.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())));
        self
    }

    /// By our own client.
    pub(crate) fn own(&self, to: SocketAddr, pace: Pace, time: Duration) -> anyhow::Result<Outcome> {
        self.own_client(to, pace, time)?.run()
    }

    pub(crate) fn own_client(&self, to: SocketAddr, pace: Pace, time: Duration) -> anyhow::Result<Client> {
        let plan = Plan {
            to,
            request: self.request.clone(),
            connections: self.connections,
            streams: self.streams,
            pace,
            time,
            hosts: if self.features.ingress { self.features.routes } else { 0 },
            each_once: false,
        };
        Client::own(self.protocol, &plan)
    }

    /// A client that sends as many requests as the proxy takes. `time` must be whole seconds, for wrk.
    pub(crate) fn saturating(&self, to: SocketAddr, time: Duration, folder: &Path) -> anyhow::Result<Client> {
        match self.protocol {
            Protocol::Http1 if !self.request.websocket && find("wrk").is_some() => self.wrk(to, time, folder),
            Protocol::Http2 if find("h2load").is_some() => self.h2load(to, time, folder),
            _ => self.own_client(to, Pace::Closed, time),
        }
    }

    pub(crate) fn wrk(&self, to: SocketAddr, time: Duration, folder: &Path) -> anyhow::Result<Client> {
        let mut command = Command::new(find("wrk").context("wrk is missing")?);
        command.env(OPENSSL_DEFAULTS.0, OPENSSL_DEFAULTS.1);
        command.arg("-t1").arg(format!("-c{}", self.connections)).arg(format!("-d{}", time.as_secs())).arg("--latency");
        for (name, value) in &self.request.headers {
            command.arg("-H").arg(format!("{name}: {value}"));
        }
        if let Some(length) = self.request.body {
            let script = folder.join("post.lua");
            std::fs::write(&script, format!("wrk.method = \"POST\"\nwrk.body = string.rep(\"x\", {length})\n"))?;
            command.arg("-s").arg(script);
        }
        if self.features.routes > 1 {
            let script = folder.join("hosts.lua");
            std::fs::write(&script, format!("local count = {}\n{ROTATE_HOSTS}", self.features.routes))?;
            command.arg("-s").arg(script);
        }
        command.arg(self.url(to));
        Ok(Client { command, time, format: Format::Wrk })
    }

    /// Unlike wrk, oha lets us check the size of the bodies.
    pub(crate) fn oha(&self, to: SocketAddr, time: Duration, folder: &Path) -> anyhow::Result<Client> {
        let mut command = Command::new(find("oha").context("oha is missing")?);
        command.env(OPENSSL_DEFAULTS.0, OPENSSL_DEFAULTS.1).args([
            "--no-tui",
            "--output-format=json",
            "--insecure",
            "--http-version=1.1",
            "--wait-ongoing-requests-after-deadline",
        ]);
        command.arg(format!("-c{}", self.connections)).arg(format!("-z{}ms", time.as_millis()));
        for (name, value) in &self.request.headers {
            match name.as_str() {
                "Connection" => command.arg("--disable-keepalive"),
                _ => command.arg("-H").arg(format!("{name}: {value}")),
            };
        }
        if let Some(length) = self.request.body {
            command.args(["-m", "POST", "-D"]).arg(self.write_body(length, folder)?);
        }
        command.arg(self.url(to));
        Ok(Client { command, time, format: Format::Oha { body_bytes: self.request.expected as u64 } })
    }

    /// Returns the file, for a client that reads the request's body from one.
    fn write_body(&self, length: usize, folder: &Path) -> std::io::Result<PathBuf> {
        let file = folder.join("body");
        let body = match self.request.grpc {
            true => crate::direct::http2::message(length).to_vec(),
            false => vec![b'x'; length],
        };
        std::fs::write(&file, body)?;
        Ok(file)
    }

    fn url(&self, to: SocketAddr) -> String {
        format!("{}://{to}{}", self.features.scheme(), self.request.target())
    }

    pub(crate) fn h2load(&self, to: SocketAddr, time: Duration, folder: &Path) -> anyhow::Result<Client> {
        let mut command = Command::new(find("h2load").context("h2load is missing")?);
        command.env(OPENSSL_DEFAULTS.0, OPENSSL_DEFAULTS.1);
        command.arg("-t1").arg(format!("-c{}", self.connections)).arg(format!("-m{}", self.streams));
        command.arg(format!("--duration={}ms", time.as_millis()));
        for (name, value) in &self.request.headers {
            command.arg("-H").arg(format!("{name}: {value}"));
        }
        if let Some(length) = self.request.body {
            command.arg("-d").arg(self.write_body(length, folder)?);
        }
        command.arg(self.url(to));
        Ok(Client { command, time, format: Format::H2load })
    }
}

/// A load generator that is ready to start.
pub(crate) struct Client {
    command: Command,
    time: Duration,
    format: Format,
}

/// The format of a load generator's report.
#[derive(Clone, Copy)]
enum Format {
    Own,
    Wrk,
    H2load,
    Oha { body_bytes: u64 },
}

impl Client {
    pub(crate) fn own(protocol: Protocol, plan: &Plan) -> anyhow::Result<Client> {
        let kind = match protocol {
            Protocol::Http1 => "load",
            Protocol::Http2 => "load-http2",
        };
        let mut command = Command::new(myself()?);
        command.arg(kind).arg(serde_json::to_string(plan)?);
        Ok(Client { command, time: plan.time, format: Format::Own })
    }

    pub(crate) fn run(self) -> anyhow::Result<Outcome> {
        Client::run_in_turns(vec![self]).remove(0)
    }

    /// With several clients the latencies are meaningless, because they include the others' turns.
    pub(crate) fn run_in_turns(clients: Vec<Client>) -> Vec<anyhow::Result<Outcome>> {
        Client::run_all(clients, turns::run)
    }

    pub(crate) fn run_all(
        clients: Vec<Client>,
        run: fn(Vec<Command>, Duration) -> Vec<anyhow::Result<Finished>>,
    ) -> Vec<anyhow::Result<Outcome>> {
        let longest = clients.iter().map(|client| client.time).max().unwrap_or_default();
        let formats: Vec<Format> = clients.iter().map(|client| client.format).collect();
        let commands = clients.into_iter().map(|client| client.command).collect();
        let results = run(commands, longest + PATIENCE);
        results.into_iter().zip(formats).map(|(finished, format)| format.read(&finished?)).collect()
    }
}

impl Format {
    fn read(self, Finished { stdout, ran }: &Finished) -> anyhow::Result<Outcome> {
        let outcome = match self {
            Format::Own => serde_json::from_str(stdout)?,
            Format::Wrk => wrk_outcome(stdout)?,
            Format::H2load => h2load_outcome(stdout)?,
            Format::Oha { body_bytes } => oha_outcome(stdout, body_bytes)?,
        };
        // A client's own clock also ran while it was paused.
        Ok(Outcome { seconds: ran.as_secs_f64(), ..outcome })
    }
}

fn oha_outcome(text: &str, body_bytes: u64) -> anyhow::Result<Outcome> {
    let report: serde_json::Value = serde_json::from_str(text)?;
    let sum =
        |key: &str| report[key].as_object().into_iter().flatten().filter_map(|(_, count)| count.as_u64()).sum::<u64>();
    let completed = report["statusCodeDistribution"]["200"].as_u64().unwrap_or(0);
    let errors = sum("statusCodeDistribution") - completed + sum("errorDistribution");
    if errors == 0 && report["summary"]["totalData"] != completed * body_bytes {
        bail!("response bodies are not {body_bytes} bytes long");
    }
    Ok(Outcome { completed, errors, ..Outcome::default() })
}

fn wrk_outcome(text: &str) -> anyhow::Result<Outcome> {
    if !text.contains(" requests in ") {
        bail!("wrk said: {text}");
    }
    let mut outcome = Outcome::default();
    for line in text.lines() {
        let words: Vec<&str> = line.split_ascii_whitespace().collect();
        match words[..] {
            ["50%", value] => outcome.p50 = microseconds(value)?,
            ["90%", value] => outcome.p90 = microseconds(value)?,
            ["99%", value] => outcome.p99 = microseconds(value)?,
            [count, "requests", "in", ..] => outcome.completed = count.parse()?,
            // `Socket errors: connect 0, read 5, write 0, timeout 0`
            ["Socket", "errors:", ..] => {
                let counts = words.iter().filter_map(|word| word.trim_end_matches(',').parse::<u64>().ok());
                outcome.errors += counts.sum::<u64>();
            }
            ["Non-2xx", .., count] => outcome.errors += count.parse::<u64>()?,
            _ => {}
        }
    }
    Ok(outcome)
}

/// `1.27ms`, `870.00us`, `1.00s`.
fn microseconds(text: &str) -> anyhow::Result<f64> {
    let digits = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let factor = match &text[digits.len()..] {
        "us" => 1.0,
        "ms" => 1e3,
        "s" => 1e6,
        "m" => 60e6,
        _ => bail!("no time: {text}"),
    };
    Ok(digits.parse::<f64>()? * factor)
}

fn h2load_outcome(text: &str) -> anyhow::Result<Outcome> {
    // `requests: 9 total, 9 started, 9 done, 9 succeeded, 0 failed, 0 errored, 0 timeout`
    let line = text.lines().find_map(|line| line.strip_prefix("requests: ")).with_context(|| text.to_owned())?;
    let count = |what: &str| -> anyhow::Result<u64> {
        let part = line.split(", ").find_map(|part| part.strip_suffix(what)).with_context(|| line.to_owned())?;
        Ok(part.trim().parse()?)
    };
    let errors = count(" failed")? + count(" errored")? + count(" timeout")?;
    Ok(Outcome { completed: count(" succeeded")?, errors, ..Outcome::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrk_is_read() {
        let text = "Running 1s test @ http://127.0.0.1:1/
  1 threads and 64 connections
  Latency Distribution
     50%  870.00us
     75%    1.12ms
     90%    1.27ms
     99%    1.02s
  51234 requests in 1.10s, 5.86MB read
  Socket errors: connect 0, read 5, write 0, timeout 1
  Non-2xx or 3xx responses: 3
";
        let outcome = wrk_outcome(text).unwrap();
        assert_eq!((outcome.completed, outcome.errors), (51234, 9));
        assert_eq!((outcome.p50, outcome.p90, outcome.p99), (870.0, 1270.0, 1.02e6));
        assert!(wrk_outcome("unable to connect to 127.0.0.1:1 Connection refused").is_err());
    }

    #[test]
    fn oha_errors_and_short_bodies_are_noticed() {
        let report =
            |rest| format!(r#"{{"summary": {{"total": 1.5, "totalData": 70}}, "statusCodeDistribution": {rest}}}"#);
        let failing = oha_outcome(&report(r#"{"200": 7, "503": 2}, "errorDistribution": {"timeout": 1}"#), 10).unwrap();
        assert_eq!((failing.completed, failing.errors), (7, 3));
        assert_eq!(oha_outcome(&report(r#"{"200": 7}"#), 10).unwrap().errors, 0);
        assert!(oha_outcome(&report(r#"{"200": 7}"#), 11).is_err());
    }

    #[test]
    fn h2load_is_read() {
        let text = "finished in 1.00s, 9 req/s
requests: 900 total, 910 started, 905 done, 903 succeeded, 2 failed, 1 errored, 0 timeout
";
        let outcome = h2load_outcome(text).unwrap();
        assert_eq!((outcome.completed, outcome.errors), (903, 3));
    }
}
