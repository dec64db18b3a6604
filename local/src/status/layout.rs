//! Formats the details of `status`, one block per revision.

use super::cluster::Cluster;
use super::units::{ago, percentiles, rough_span, size, span};
use activator::traffic::Recent;
use autoscaler::diagnostics::status::{DecisionStatus, PodStatus};
use autoscaler::diagnostics::text::Rows;
use policy::signal::Requests;
use status::{Group, Instance, Problem, Revision, Service, ServiceRoute, Share, State};
use std::fmt::Write;
use std::sync::Arc;

pub(super) fn text(instances: &[Instance]) -> String {
    instances.iter().map(instance).collect::<Vec<_>>().join("\n")
}

pub(super) fn clusters(all: &[Cluster]) -> String {
    let revisions = all.iter().flat_map(Cluster::revisions);
    Vec::from_iter(revisions.map(|revision| block(&revision, Place::Cluster, None))).join("\n")
}

#[derive(Clone, Copy, PartialEq)]
enum Place {
    Local,
    Cluster,
}

/// The instance's own line, and its errors.
pub(super) fn heading(of: &Instance) -> String {
    let up = span(of.up_seconds);
    // A worker takes no requests.
    let listening = if of.listen.port() == 0 { String::new() } else { format!(", listening on http://{}", of.listen) };
    let mut text = format!("zeroscale {}, pid {}, up {up}{listening}\n", of.version, of.pid);
    for error in &of.overview.errors {
        let _ = writeln!(text, "error: {error}");
    }
    text
}

fn instance(of: &Instance) -> String {
    let mut text = heading(of);
    for revision in &of.revisions {
        let route = of.overview.services.get(&revision.status.service);
        let _ = write!(text, "\n{}", block(revision, Place::Local, route));
    }
    text + &left_alone(of)
}

/// A line for each container that Zeroscale neither wakes nor stops.
pub(super) fn left_alone(of: &Instance) -> String {
    let mut text = String::new();
    for (name, summary) in &of.overview.left_alone {
        let _ = writeln!(text, "{}", input::printable(&format!("note: {name}: left alone: {summary}")));
    }
    text
}

fn block(revision: &Revision, place: Place, route: Option<&ServiceRoute>) -> String {
    let status = &revision.status;
    let mut rows = Rows::new(2, 15);
    add_problems(&mut rows, revision, place, route);
    if let Some(route) = route.filter(|route| !route.url.is_empty()) {
        rows.add("url", &route.url);
        rows.add("hosts", &route.hosts.join(", "));
        rows.add("traffic", &traffic(route, &status.revision));
    }
    rows.add("pods", &revision.pod_counts());
    status.pods.iter().for_each(|of| rows.add("", &pod(of)));
    revision.obstacle.iter().for_each(|obstacle| rows.add("waiting", obstacle));
    revision.advice.iter().for_each(|advice| rows.add("advice", advice));
    if revision.restarts > 0 {
        rows.add("restarts", &revision.restarts.to_string());
    }
    if let Some(exit) = &revision.last_exit {
        rows.add("last exit", &format!("{} ago: {}", span(exit.since_seconds), exit.text));
    }
    add_use(&mut rows, revision);
    if let Some(doze) = revision.doze() {
        rows.add("dozing", &format!("for {}: {}", span(doze.for_seconds), doze.summary));
    }
    for (label, text) in revision.needs().iter().flat_map(|needs| needs.rows()) {
        rows.add(label, &text);
    }
    rows.add("mode", &status.mode);
    let is_worker = revision.signals.as_ref().is_some_and(|signals| signals.requests == Requests::Never.as_str());
    if !is_worker {
        rows.add("path", &revision.path());
    }
    if revision.signals.as_ref().is_none_or(|signals| signals.scales_on_requests()) {
        rows.add(&status.metric, &revision.load_averages());
    }
    if let Some(capacity) = revision.capacity() {
        rows.add("capacity", &capacity.text());
    }
    revision.signals.iter().for_each(|signals| rows.add("signals", &signals.lines().join("\n")));
    // Only an activator knows how many requests it holds.
    if !is_worker && (place == Place::Local || revision.outcomes.is_some()) {
        rows.add("requests", &requests(revision));
    }
    add_outcomes(&mut rows, revision);
    match status.decisions.first() {
        Some(latest) => {
            rows.add("decided", &decision(latest));
            rows.add("reason", &latest.why);
        }
        None => rows.add("decided", "nothing yet"),
    }
    if status.dropped_stats > 0 {
        rows.add("stats", &format!("{} dropped as invalid", status.dropped_stats));
    }
    format!("{} ({})\n{}", status.service, status.revision, rows.finish())
}

/// `None` for a problem that is among the instance's errors, which the [`heading`] has.
pub(super) fn label_of(problem: &Problem) -> Option<&'static str> {
    match problem.state {
        Some(State::Invalid | State::EditFailed) => None,
        Some(State::Failing | State::TriggerFailing) => Some("error"),
        _ => Some("warning"),
    }
}

/// Adds the state and the errors that the service would have with only this revision. Other rows have the warnings.
fn add_problems(rows: &mut Rows, revision: &Revision, place: Place, route: Option<&ServiceRoute>) {
    let service = Service {
        revisions: &[Arc::new(revision.clone())],
        outcomes: revision.outcomes.as_ref(),
        held: revision.held,
        failed_edit: route.and_then(|route| route.failed_edit.as_deref()),
        is_local: place == Place::Local,
        ..Service::default()
    };
    let condition = service.condition();
    if condition.group == Group::Problem {
        rows.add("state", condition.label);
    }
    for problem in condition.problems.iter().filter(|problem| label_of(problem) == Some("error")) {
        rows.add("error", &input::printable(&problem.line));
    }
    if condition.state == State::Failing && place == Place::Local {
        rows.add("", &format!("its output: zeroscale logs {}", revision.status.service));
    }
}

/// What woke it, when it sleeps, and what it takes.
fn add_use(rows: &mut Rows, revision: &Revision) {
    let sleep = &revision.sleep;
    if let Some(woken) = &sleep.woken {
        rows.add("woken", &format!("{} ago by {}", span(woken.since_seconds), woken.by));
    }
    if let Some(seconds) = sleep.last_used_seconds {
        rows.add("last used", &ago(seconds));
    }
    if let Some(seconds) = revision.asleep_for_seconds {
        rows.add("paused", &format!("by `zeroscale sleep`, for another {}", rough_span(seconds)));
    } else if let Some(seconds) = revision.awake_for_seconds {
        rows.add("kept", &format!("by `zeroscale wake`, for another {}", rough_span(seconds)));
    } else if let Some(seconds) = sleep.sleeps_in_seconds {
        rows.add("sleeps in", &format!("about {}, if nothing uses it", rough_span(seconds)));
    }
    if let Some(bytes) = revision.memory_bytes {
        rows.add("memory", &size(bytes));
    }
    if let Some(cause) = &revision.not_measured {
        rows.add("memory", &format!("not measured: {cause}"));
    }
}

fn add_outcomes(rows: &mut Rows, revision: &Revision) {
    let Some(outcomes) = &revision.outcomes else { return };
    if let Some(last) = &outcomes.last_request {
        rows.add("last request", &format!("{} ago: {}", span(last.since_seconds), last.request));
    }
    if let Some(Recent { requests, server_errors, abandoned }) = outcomes.recent {
        let [server_errors, abandoned] = [server_errors, abandoned].map(|count| count as f64 * 100.0 / requests as f64);
        rows.add("lately", &format!("{server_errors:.1} % 5xx, {abandoned:.1} % abandoned, of {requests}"));
    }
    rows.add("ejected", &outcomes.ejected_pods.join(", "));
    outcomes.request_latency.iter().for_each(|times| rows.add("latency", &(percentiles(times) + " lately")));
    outcomes.cold_start_latency.iter().for_each(|times| rows.add("cold starts", &percentiles(times)));
    if !outcomes.rejections.is_empty() {
        let counts = outcomes.rejections.iter().map(|(reason, count)| format!("{count} {reason}"));
        rows.add("failed", &Vec::from_iter(counts).join(", "));
    }
}

/// A revision's share of its service's requests.
fn traffic(route: &ServiceRoute, revision: &str) -> String {
    let name = revision.rsplit('/').next().unwrap_or_default();
    let shares: Vec<&Share> = route.traffic.iter().filter(|share| share.revision == name).collect();
    let mut text = format!("{} %", shares.iter().map(|share| share.percent).sum::<u32>());
    for tag in shares.iter().filter_map(|share| share.tag.as_deref()) {
        let _ = write!(text, ", tag {tag}");
    }
    if route.waiting_for.iter().any(|awaited| awaited.rsplit('/').next() == Some(name)) {
        text.push_str(", until it is ready");
    }
    text
}

fn pod(of: &PodStatus) -> String {
    let took = of.start_took_seconds.map(|took| format!(", started in {}", span(took))).unwrap_or_default();
    format!("{} {} for {}{took}", of.name, of.phase, span(of.for_seconds))
}

fn requests(revision: &Revision) -> String {
    let oldest = revision.oldest_held_seconds.map(|age| format!(" (oldest {})", span(age)));
    format!("{} held{}, {} in flight", revision.held, oldest.unwrap_or_default(), revision.in_flight)
}

fn decision(made: &DecisionStatus) -> String {
    let repeated = match made.times {
        0 | 1 => String::new(),
        times => format!(" (same result {times} times in {})", span(made.since_seconds)),
    };
    format!("{} ago{repeated}", span(made.last_seconds))
}

/// An instance that is scaling up.
#[cfg(test)]
pub(super) fn sample() -> Instance {
    const JSON: &str = r#"{"version":"0.1.0","pid":17,"started_unix_seconds":1e9,"up_seconds":75.25,"listen":"127.0.0.1:8080",
        "revisions":[{"revision":"default/shop-00001","service":"shop","wanted":2,"ready":1,
        "pods":[{"name":"shop-00001-a","phase":"ready","address":"127.0.0.1:1","for_seconds":12.04,"start_took_seconds":0.2785},
                {"name":"shop-00001-b","phase":"starting","address":"127.0.0.1:0","for_seconds":0.1,"start_took_seconds":null}],
        "mode":"panic","path":"activator","metric":"concurrency","target":70.0,"stable":81.24,
        "stable_window_seconds":60.0,"panic":150.0,"panic_window_seconds":6.0,"excess_burst_capacity":-212,
        "trouble":null,"dropped_stats":0,"sleep":{"share_asleep":0},
        "decisions":[{"since_seconds":8.0,"last_seconds":0.4,"times":4,"wanted":2,"desired":2,"ready":1,
            "stable":81.24,"panic":150.0,"panic_mode":true,"path":"activator","limits":[],"why":"because"}],
        "held":5,"oldest_held_seconds":0.1,"in_flight":8,"no_room":0}]}"#;
    serde_json::from_str(JSON).expect("the sample is a status")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_a_revision_says_what_and_why() {
        let expected = "\
zeroscale 0.1.0, pid 17, up 75.2 s, listening on http://127.0.0.1:8080

shop (default/shop-00001)
  pods         2 wanted, 1 ready, 1 starting
               shop-00001-a ready for 12.0 s, started in 278 ms
               shop-00001-b starting for 100 ms
  mode         panic
  path         through the activator (excess burst capacity -212)
  concurrency  81.2 stable (60 s), 150.0 panic (6 s), target 70 per pod
  requests     5 held (oldest 100 ms), 8 in flight
  decided      400 ms ago (same result 4 times in 8.0 s)
  reason       because
";
        assert_eq!(text(&[sample()]), expected);
    }

    #[test]
    fn what_goes_wrong_is_shown() {
        let mut instance = sample();
        let revision = &mut instance.revisions[0].report;
        revision.status.no_room = 3;
        revision.status.trouble = Some("no such program".to_owned());
        revision.status.dropped_stats = 2;
        revision.status.decisions.clear();
        let text = text(&[instance]);
        for part in [
            "3 blocked by --max-pods",
            "error        no such program",
            "stats        2 dropped",
            "decided      nothing yet",
        ] {
            assert!(text.contains(part), "{part:?} is not in\n{text}");
        }
    }

    #[test]
    fn routes_and_rejected_edits_are_shown() {
        let overview = r#"{"errors":["a.yaml:3: unknown field"],"services":{"shop":{"url":"http://shop.localhost:8080",
            "traffic":[{"revision":"shop-00001","percent":10,"tag":"old"},{"revision":"shop-00002","percent":90}],
            "waiting_for":[]}}}"#;
        let text = text(&[Instance { overview: serde_json::from_str(overview).unwrap(), ..sample() }]);
        for part in ["8080\nerror: a.yaml:3: unknown field\n", "http://shop.localhost:8080\n", " 10 %, tag old\n"] {
            assert!(text.contains(part), "{part:?} is not in\n{text}");
        }
    }
}
