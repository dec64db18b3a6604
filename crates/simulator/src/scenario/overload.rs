//! Impatient clients, an app with few workers, and failing pods. A scenario with any of them is run request by request.

use super::document::Document;
use super::read::{DAY, HOUR};
use super::values::{choice, count, duration};
use super::{Arrivals, Distribution, PODS_MAX, Policy, Setup};
use crate::error::InputError;
use model::compat::Compat;
use std::ops::Range;
use std::time::Duration;

/// The most requests of such a run, retries included.
const REQUESTS_MAX: f64 = 5e6;

const KEYS: [&str; 5] = ["client-timeout", "client-tries", "app-workers", "app-cancels", "failing-pods"];

/// Times are seconds.
#[derive(Clone, Debug)]
pub struct Overload {
    pub crowds: Vec<Crowd>,
    pub app: App,
    pub failures: Failures,
    /// The proxies follow the default mode: they reorder the queue, hold abandoned requests and eject failing pods.
    pub has_rules: bool,
}

/// Clients of one kind.
#[derive(Clone, Debug)]
pub struct Crowd {
    /// Its requests, as a share of the scenario's load.
    pub share: f64,
    /// Further clients, which each send one request after the other.
    pub closed: u32,
    /// `None` if they wait for ever.
    pub timeout: Option<Distribution>,
    pub tries: u32,
    /// `None` if each request has an address of its own.
    pub address: Option<u8>,
    /// `None` for the scenario's `request-duration`.
    pub duration: Option<Distribution>,
    pub path: RequestKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    Work,
    /// It only waits, and takes no worker.
    LongPoll,
    /// Every pod responds with an error.
    Broken,
}

/// A request takes a worker, and then either waits or computes.
#[derive(Clone, Debug, Default)]
pub struct App {
    /// Requests that a pod serves at a time, while the others wait inside it; 0 = any number.
    pub workers: u32,
    /// Cores that the requests share; 0 if they only wait.
    pub cores: f64,
    /// All pods share those cores, as they would a database or one machine.
    pub shares_cores: bool,
    /// Beyond twice the cores, this many more requests halve their speed; 0 = never.
    pub thrashing: f64,
    /// What the start of a pod takes of shared cores.
    pub start_work: f64,
    /// It stops working on a request whose client has left.
    pub cancels: bool,
    /// It responds 503 if no worker is free.
    pub sheds: bool,
    /// When requests take longer, and by what factor.
    pub slowdown: Option<(Range<f64>, f64)>,
}

/// Requests that get an error at once.
#[derive(Clone, Debug)]
pub struct Failures {
    pub during: Range<f64>,
    /// The first pods to become ready, and the share of their requests that fails.
    pub pods: (u32, f64),
    /// The share that fails at any pod.
    pub everywhere: f64,
}

impl Overload {
    /// `None` without any of the keys.
    pub(super) fn read(document: &Document, setup: &Setup) -> Result<Option<Overload>, InputError> {
        let Some(key) = KEYS.into_iter().find(|key| document.has(key)) else { return Ok(None) };
        if setup.requests.arrivals == Arrivals::Fluid {
            return Err(document.error(key, "needs whole requests, which `arrivals: fluid` does not have"));
        }
        let timeout = document.get("client-timeout", Distribution::parser(Duration::from_millis(1), DAY))?;
        let tries = document.or("client-tries", 1, count(1, 100))?;
        let offered: f64 = setup.load.seconds.iter().map(|second| second.offered).sum();
        let requests = offered / setup.requests.duration * f64::from(tries);
        if requests > REQUESTS_MAX {
            let problem = format!("allows {REQUESTS_MAX} requests with their retries, and the load has {requests:.0}");
            return Err(document.error(key, problem));
        }
        let crowd =
            Crowd { share: 1.0, closed: 0, timeout, tries, address: None, duration: None, path: RequestKind::Work };
        let app = App {
            workers: document.or("app-workers", 0, count(0, 1_000_000))?,
            cancels: document.or("app-cancels", false, choice(&[("true", true), ("false", false)]))?,
            ..App::default()
        };
        let from = document.or("failing-pods.from", Duration::ZERO, duration(Duration::ZERO, 24 * 365 * HOUR))?;
        let pods =
            if document.has("failing-pods") { document.require("failing-pods.count", count(0, PODS_MAX))? } else { 0 };
        let failures = Failures { during: from.as_secs_f64()..f64::INFINITY, pods: (pods, 1.0), everywhere: 0.0 };
        let has_rules = !matches!(setup.policy, Policy::Zeroscale { compat: Compat::Strict, .. });
        Ok(Some(Overload { crowds: vec![crowd], app, failures, has_rules }))
    }
}
