use crate::cli::{Cli, Command};
use crate::compose::container::{Condition, Container, Published};
use crate::up::manifest::{self, Manifest};
use clap::Parser;
use std::sync::Arc;

/// `words` are labels as `key=value` without their prefix, exposed ports as `80`, and published ones as `IP:8000:80`.
fn container(service: &str, words: &str) -> Container {
    let mut container = Container { project: "shop".into(), service: service.into(), ..Container::default() };
    for word in words.split_whitespace() {
        match (word.split_once('='), &word.split(':').collect::<Vec<_>>()[..]) {
            (Some((key, value)), _) => {
                let prefix = if key.contains('/') { "" } else { "zeroscale.dev/" };
                container.labels.insert(format!("{prefix}{key}"), value.to_owned());
            }
            (None, [ip, host_port, port]) => {
                let port = port.parse().unwrap();
                container.published.push(Published {
                    port,
                    host_ip: ip.parse().ok(),
                    host_port: host_port.parse().ok(),
                });
            }
            (None, _) => _ = container.exposed.insert(word.parse().unwrap()),
        }
    }
    container
}

fn depending(mut container: Container, service: &str, condition: Condition) -> Container {
    container.depends_on.insert(service.to_owned(), condition);
    container
}

fn read(flags: &str, containers: Vec<Container>) -> Result<Manifest, String> {
    let line = format!("zeroscale up --compose shop {flags}");
    let Command::Up(flags) = Cli::parse_from(line.split_whitespace()).command else { unreachable!() };
    let containers = Ok(containers.into_iter().map(Arc::new).collect());
    manifest::read(&[], &containers, &flags.defaults()).0.manifest.map_err(|errors| errors.join("\n"))
}

#[test]
fn a_container_is_served_only_if_a_label_asks_for_it_or_it_was_open_to_the_same_clients() {
    for (words, is_needed, flags, served) in [
        (":3000:80", false, "", Some(80)),
        (":3000:80", true, "--listen :8080", Some(80)),
        (":3000:3000 :2222:22", false, "", Some(3000)),
        ("127.0.0.1:3000:80", false, "", Some(80)),
        ("127.0.0.1:3000:80", false, "--listen :8080", None),
        ("127.0.0.1:3000:80 hosts=a.example", false, "--listen :8080", Some(80)),
        ("80", false, "", None),
        ("80 stop-timeout=1m", false, "", None),
        ("80 443 sleep-after=1m", false, "", Some(80)),
        ("80 sleep-after=1m", true, "", None),
        ("80 worker=false", true, "", Some(80)),
        (":5432:5432", false, "", None),
        (":9000:9000 :9001:9001", true, "", None),
        (":3000:80 worker=true", false, "", None),
        ("80 81 container-port=82", true, "", Some(82)),
    ] {
        let mut containers = vec![container("it", words)];
        containers
            .extend(is_needed.then(|| depending(container("web", "container-port=80"), "it", Condition::Started)));
        let manifest = read(flags, containers).unwrap();
        let service = &manifest.services["it"];
        let port = service.templates[0].1.container.as_ref().unwrap().port;
        assert_eq!((port, service.worker), (served, served.is_none()), "{words}, needed: {is_needed}, {flags}");
    }
}

#[test]
fn errors_name_the_container_and_the_label() {
    for (words, expected) in [
        (
            "sleep-afer=1m",
            "shop/web: labels[zeroscale.dev/sleep-afer]: unknown field; did you mean zeroscale.dev/sleep-after?",
        ),
        ("sleep-after=1m", "labels[zeroscale.dev/container-port]: is missing, and the container exposes no HTTP port"),
        (":81:81 :82:82", "say which of the ports 81, 82 serves HTTP"),
        ("container-port=http", "labels[zeroscale.dev/container-port]: \"http\" is not a port number"),
        (":80:80 max-scale=2", "labels[zeroscale.dev/max-scale]: must be 1, because a service has one container"),
        (
            ":80:80 autoscaling.knative.dev/min-scale=2",
            "labels[autoscaling.knative.dev/min-scale]: 2 is above max-scale 1",
        ),
        (":80:80 needs=db", "there is no service \"db\""),
        (":8080:80", "the container publishes port 8080, where zeroscale listens"),
        ("worker=true guards={allow:[]}", "labels[zeroscale.dev/guards]: a worker serves no requests"),
    ] {
        let errors = read("", vec![container("web", words)]).err().unwrap_or_default();
        assert!(errors.contains(expected), "{words}: {errors}");
    }
    let replica = Container { number: "2".into(), ..container("web", "") };
    assert!(read("", vec![container("web", ""), replica]).err().unwrap().contains("has several containers"));
}

#[test]
fn dependencies_become_needs_under_names_that_fit_a_host() {
    let web = depending(container("Web_UI", "container-port=80 needs=2nd.queue"), "job", Condition::Completed);
    let all = || {
        vec![depending(web.clone(), "gone", Condition::Started), container("job", ":81:80"), container("2nd.queue", "")]
    };
    for (flags, [web, job, queue]) in
        [("", ["web-ui", "job", "app-2nd-queue"]), ("--compose other", ["shop-web-ui", "shop-job", "shop-2nd-queue"])]
    {
        let manifest = read(flags, all()).unwrap();
        let needs = manifest.services[web].needs.iter().map(|entry| (entry.service.as_str(), entry.is_awaited));
        assert_eq!(Vec::from_iter(needs), [(job, true), (queue, false)]);
        assert!(manifest.services[job].worker);
        assert!(manifest.notes.iter().any(|note| note == "shop/Web_UI: it depends on gone, which has no container"));
    }
}
