//! Our single-threaded load generator. In a closed loop each request follows a response. In an open
//! loop requests are due at random times and latency counts from then, which avoids coordinated
//! omission.

pub(crate) mod http1;
pub(crate) mod http2;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// What is asked for, and how.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) to: SocketAddr,
    pub(crate) request: Request,
    pub(crate) connections: usize,
    /// Streams of a connection (HTTP/2).
    pub(crate) streams: usize,
    pub(crate) pace: Pace,
    pub(crate) time: Duration,
    /// Beyond 0: requests are for `r0.example` and so on, this many hosts, the
    /// n-th asked for in proportion to 1/n (HTTP/1).
    pub(crate) hosts: usize,
    /// Each of them once before that.
    pub(crate) each_once: bool,
}

/// One request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) path: String,
    /// Beside the host.
    pub(crate) headers: Vec<(String, String)>,
    /// Bytes that are posted; `None` is a GET.
    pub(crate) body: Option<usize>,
    /// What a response's body must have, in bytes.
    pub(crate) expected: usize,
    /// The body is a gRPC message, and the response must end with status 0.
    pub(crate) grpc: bool,
    /// Each connection is upgraded, and a message with its reply counts as a request (HTTP/1).
    pub(crate) websocket: bool,
}

impl Request {
    /// Names the length of a body, so that the app can refuse a request that has lost it.
    pub(crate) fn target(&self) -> String {
        match self.body {
            Some(length) if !self.grpc => format!("{}{}{length}", self.path, crate::direct::BODY_QUERY),
            _ => self.path.clone(),
        }
    }
}

/// When requests leave.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Pace {
    /// As soon as a connection or stream is free.
    Closed,
    /// This many a second, at drawn moments: the same ones for everybody who is
    /// given the same seed.
    Open { rate: f64, seed: u64 },
}

/// How it went.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub(crate) completed: u64,
    /// Answers that were wrong, and connections that were lost.
    pub(crate) errors: u64,
    pub(crate) seconds: f64,
    /// Requests that were due and never left (open).
    pub(crate) left_over: u64,
    /// In microseconds.
    pub(crate) p50: f64,
    pub(crate) p90: f64,
    pub(crate) p99: f64,
    pub(crate) max: f64,
}

impl Outcome {
    pub(crate) fn rate(&self) -> f64 {
        if self.seconds > 0.0 { self.completed as f64 / self.seconds } else { 0.0 }
    }
}

/// Counts.
pub(crate) struct Recorder {
    latencies: Histogram<u64>,
    began: Instant,
    /// Latencies of what was due before are not told: pools fill up then.
    warm: Instant,
    completed: u64,
    pub(crate) errors: u64,
}

impl Recorder {
    pub(crate) fn new(time: Duration) -> anyhow::Result<Recorder> {
        let began = Instant::now();
        let latencies = Histogram::new_with_bounds(1, 120_000_000_000, 3)?;
        Ok(Recorder { latencies, began, warm: began + time / 10, completed: 0, errors: 0 })
    }

    pub(crate) fn answered(&mut self, due: Instant, now: Instant) {
        self.completed += 1;
        if due >= self.warm {
            let taken = u64::try_from(now.saturating_duration_since(due).as_nanos()).unwrap_or(u64::MAX);
            self.latencies.saturating_record(taken.max(1));
        }
    }

    pub(crate) fn outcome(&self, left_over: u64) -> Outcome {
        let at = |quantile| self.latencies.value_at_quantile(quantile) as f64 / 1000.0;
        Outcome {
            completed: self.completed,
            errors: self.errors,
            seconds: self.began.elapsed().as_secs_f64(),
            left_over,
            p50: at(0.5),
            p90: at(0.9),
            p99: at(0.99),
            max: self.latencies.max() as f64 / 1000.0,
        }
    }
}

/// The moments at which requests are due.
pub(crate) struct Schedule {
    draw: fastrand::Rng,
    mean: f64,
    next: Instant,
}

impl Schedule {
    pub(crate) fn new(rate: f64, seed: u64, from: Instant) -> Schedule {
        let mut schedule = Schedule { draw: fastrand::Rng::with_seed(seed), mean: 1.0 / rate.max(0.001), next: from };
        schedule.advance();
        schedule
    }

    /// The next one.
    pub(crate) fn next(&self) -> Instant {
        self.next
    }

    /// Takes it; exponential gaps, as independent clients make them.
    pub(crate) fn advance(&mut self) -> Instant {
        let due = self.next;
        let gap = -(1.0 - self.draw.f64()).ln() * self.mean;
        self.next += Duration::from_secs_f64(gap);
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{direct, floor, relay};
    use std::net::TcpListener;
    use std::thread;

    fn listener() -> (TcpListener, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        (listener, address)
    }

    /// The app, and the floor in front of it, until the tests end.
    fn app_and_floor() -> (SocketAddr, SocketAddr) {
        let ((app, app_at), (front, front_at)) = (listener(), listener());
        thread::spawn(move || direct::http1::serve(&app));
        thread::spawn(move || floor::serve(&front, app_at));
        (app_at, front_at)
    }

    fn plan(to: SocketAddr, path: &str, body: Option<usize>, expected: usize) -> Plan {
        let request = Request {
            path: path.into(),
            headers: vec![("A".into(), "b".into())],
            body,
            expected,
            grpc: false,
            websocket: false,
        };
        let time = Duration::from_millis(300);
        Plan { to, request, connections: 8, streams: 4, pace: Pace::Closed, time, hosts: 0, each_once: false }
    }

    /// Runs again for longer if the machine was too busy for any response.
    fn with_responses(run: fn(&Plan) -> anyhow::Result<Outcome>, plan: &Plan) -> Outcome {
        let outcome = run(plan).unwrap();
        if outcome.completed + outcome.errors > 0 {
            return outcome;
        }
        run(&Plan { time: Duration::from_secs(3), ..plan.clone() }).unwrap()
    }

    #[test]
    fn the_floor_and_the_relay_pass_on_what_the_app_answers() {
        let (app, floor) = app_and_floor();
        let (front, relay) = listener();
        thread::spawn(move || relay::serve(&front, app));
        for to in [app, floor, relay] {
            let cases = [
                ("/0", None, 0),
                ("/1k", None, 1 << 10),
                ("/1m", None, 1 << 20),
                ("/5ms", None, 1 << 10),
                ("/sink", Some(10 << 10), 0),
                ("/sink", Some(3 << 20), 0),
                ("/1k", Some(3 << 20), 1 << 10),
            ];
            for (path, body, expected) in cases {
                let outcome = with_responses(http1::run, &plan(to, path, body, expected));
                assert!(outcome.completed > 0 && outcome.errors == 0, "{path} {body:?}: {outcome:?}");
            }
        }
    }

    #[test]
    fn wrong_answers_are_errors() {
        let (_, floor) = app_and_floor();
        let unknown = with_responses(http1::run, &plan(floor, "/unknown", None, 0));
        let another = with_responses(http1::run, &plan(floor, "/1k", None, 1 << 9));
        assert!(unknown.errors > 0 && another.errors > 0, "{unknown:?} {another:?}");
    }

    #[test]
    fn an_upload_without_its_body_is_an_error() {
        let (http1_app, _) = app_and_floor();
        let (listener, http2_app) = listener();
        thread::spawn(move || direct::http2::serve(listener));
        let lost = |to| plan(to, "/sink?body=100", None, 0);
        for outcome in [with_responses(http1::run, &lost(http1_app)), with_responses(http2::run, &lost(http2_app))] {
            assert!(outcome.errors > 0, "{outcome:?}");
        }
    }

    #[test]
    fn latency_counts_from_when_a_request_was_due() {
        let (app, _) = app_and_floor();
        // One connection can do 200 a second at most.
        let (pace, time) = (Pace::Open { rate: 500.0, seed: 1 }, Duration::from_secs(2));
        let outcome = http1::run(&Plan { connections: 1, pace, time, ..plan(app, "/5ms", None, 1 << 10) }).unwrap();
        assert!(outcome.completed <= 400 && outcome.left_over > 400, "{outcome:?}");
        assert!(outcome.p50 > 50_000.0, "{outcome:?}");
    }

    #[test]
    fn an_open_loop_keeps_its_rate() {
        let (app, _) = app_and_floor();
        let (pace, time) = (Pace::Open { rate: 500.0, seed: 1 }, Duration::from_secs(1));
        let outcome = http1::run(&Plan { pace, time, ..plan(app, "/0", None, 0) }).unwrap();
        assert!(outcome.errors == 0 && outcome.completed + outcome.left_over <= 1000, "{outcome:?}");
        assert!(outcome.completed >= 167, "{outcome:?}");
    }

    #[test]
    fn http2_and_grpc() {
        let (listener, at) = listener();
        thread::spawn(move || direct::http2::serve(listener));
        let cases = [
            ("/64k", None, 64 << 10, false),
            ("/1k", Some(128), 1 << 10, false),
            ("/bench/Unary", Some(128), 5 + (1 << 10), true),
            ("/bench/Stream", Some(128), 100 * (5 + 128), true),
        ];
        for (path, body, expected, grpc) in cases {
            let mut plan = plan(at, path, body, expected);
            plan.request.grpc = grpc;
            for pace in [Pace::Closed, Pace::Open { rate: 200.0, seed: 1 }] {
                let outcome = with_responses(http2::run, &Plan { pace, ..plan.clone() });
                assert!(outcome.completed > 0 && outcome.errors == 0, "{path}: {outcome:?}");
            }
        }
        let wrong = with_responses(http2::run, &plan(at, "/1k", None, 5));
        assert!(wrong.errors > 0, "{wrong:?}");
    }
}
