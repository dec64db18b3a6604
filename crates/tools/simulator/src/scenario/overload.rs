//! Impatient clients, an app with few workers, and failing pods. A scenario with any of them is run request by request.

use super::document::Document;
use super::read::{DAY, HOUR};
use super::values::{choice, count, duration};
use super::{Arrivals, Distribution, PODS_MAX, Policy, Scenario};
use crate::error::InputError;
use model::compat::Compat;
use policy::admission::pick::Rule;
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
    pub(crate) balancer: Rule,
    /// The activator sends a pod this many times its limit, as several do together if their requests cannot be handed
    /// back. The excess waits in the pod's sidecar.
    pub overbooking: u32,
}

/// Clients of one kind.
#[derive(Clone, Debug)]
pub struct Crowd {
    /// Its requests, as a share of the scenario's load.
    pub share: f64,
    /// How many of them come at once.
    pub burst: u32,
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
    pub route: Route,
}

/// How a crowd's requests reach a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// The activator chooses the pod.
    Balanced,
    /// Each is pinned to a random pod.
    Sticky,
    /// All are pinned to the first pod.
    Pinned,
    /// Each goes straight to the sidecar of a random pod.
    Direct,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    Work,
    /// Work whose response begins at once.
    Stream,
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
    pub disconnect: Disconnect,
    /// It responds 503 if no worker is free.
    pub sheds: bool,
    /// When requests take longer, and by what factor.
    pub slowdown: Option<(Range<f64>, f64)>,
}

/// What an app does with a request whose client has left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Disconnect {
    /// It does not watch its sockets, as gunicorn and Tomcat do not.
    #[default]
    Ignores,
    /// It closes the connection and keeps working, as Node and uvicorn do. A long poll ends.
    Closes,
    /// It stops the work.
    Cancels,
}

impl Crowd {
    /// Clients that each have their own address, and try once.
    pub fn new(share: f64, timeout: Option<Distribution>) -> Crowd {
        Crowd {
            share,
            burst: 1,
            closed: 0,
            timeout,
            tries: 1,
            address: None,
            duration: None,
            path: RequestKind::Work,
            route: Route::Balanced,
        }
    }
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
    pub(super) fn read(document: &Document, setup: &Scenario) -> Result<Option<Overload>, InputError> {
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
        let crowd = Crowd { tries, ..Crowd::new(1.0, timeout) };
        let cancels = choice(&[("true", Disconnect::Cancels), ("false", Disconnect::Ignores)]);
        let app = App {
            workers: document.or("app-workers", 0, count(0, 1_000_000))?,
            disconnect: document.or("app-cancels", Disconnect::Ignores, cancels)?,
            ..App::default()
        };
        let from = document.or("failing-pods.from", Duration::ZERO, duration(Duration::ZERO, 24 * 365 * HOUR))?;
        let pods =
            if document.has("failing-pods") { document.require("failing-pods.count", count(0, PODS_MAX))? } else { 0 };
        let failures = Failures { during: from.as_secs_f64()..f64::INFINITY, pods: (pods, 1.0), everywhere: 0.0 };
        let has_rules = !matches!(setup.policy, Policy::Zeroscale { compat: Compat::Strict, .. });
        let compat = if has_rules { Compat::Better } else { Compat::Strict };
        let balancer = Rule::in_mode(setup.service.container_concurrency, compat);
        Ok(Some(Overload { crowds: vec![crowd], app, failures, has_rules, balancer, overbooking: 1 }))
    }
}
