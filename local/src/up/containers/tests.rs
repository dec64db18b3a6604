use crate::cli::{Cli, Command};
use crate::compose::Described;
use crate::compose::container::{Condition, Container, Declared, Published, Restart, Steps};
use crate::up::manifest::{Edit, Manifest};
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
    let described = Described { containers: containers.into_iter().map(Arc::new).collect(), outages: Vec::new() };
    Edit::of(&[], &described, &flags.defaults()).valid().map_err(|errors| errors.join("\n"))
}

#[test]
fn a_container_is_served_only_if_a_label_asks_for_it_or_it_was_open_to_the_same_clients() {
    for (words, is_needed, flags, served) in [
        (":3000:80", false, "", None),
        (":3000:80 enable=true", false, "", Some(80)),
        (":3000:80 enable=true", true, "--listen :8080", Some(80)),
        (":3000:3000 :2222:22 enable=true", false, "", Some(3000)),
        ("127.0.0.1:3000:80 enable=true", false, "", Some(80)),
        ("127.0.0.1:3000:80 enable=true", false, "--listen :8080", None),
        ("127.0.0.1:3000:80 hosts=a.example", false, "--listen :8080", Some(80)),
        ("80", false, "", None),
        ("80 stop-timeout=1m", false, "", None),
        ("80 443 sleep-after=1m", false, "", Some(80)),
        ("80 sleep-after=1m", true, "", None),
        ("80 worker=false", true, "", Some(80)),
        (":5432:5432", false, "", None),
        (":9000:9000 :9001:9001 enable=true", true, "", None),
        (":3000:80 worker=true", false, "", None),
        ("80 81 container-port=82", true, "", Some(82)),
    ] {
        let mut containers = vec![container("it", words)];
        containers
            .extend(is_needed.then(|| depending(container("web", "container-port=80"), "it", Condition::Started)));
        let manifest = read(flags, containers).unwrap();
        let service = manifest.services.get("it");
        let port = service.and_then(|service| service.templates[0].1.container.as_ref().unwrap().port);
        assert_eq!(port, served, "{words}, needed: {is_needed}, {flags}");
        assert_eq!(service.map(|service| service.worker), (is_needed || served.is_some()).then_some(served.is_none()));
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
        (":81:81 :82:82 enable=true", "say which of the ports 81, 82 serves HTTP"),
        ("container-port=http", "labels[zeroscale.dev/container-port]: \"http\" is not a port number"),
        (":80:80 max-scale=2", "labels[zeroscale.dev/max-scale]: must be 1, because a service has one container"),
        (
            ":80:80 autoscaling.knative.dev/min-scale=2",
            "labels[autoscaling.knative.dev/min-scale]: 2 is above max-scale 1",
        ),
        (":80:80 needs=db", "there is no service \"db\""),
        (":8080:80 enable=true", "the container publishes port 8080, where zeroscale listens"),
        (":80:80 guards={\"allow\":[\"::1\"]}", "other machines reach it past its guards"),
        ("worker=true guards={allow:[]}", "labels[zeroscale.dev/guards]: a worker serves no requests"),
    ] {
        let errors = read("", vec![container("web", words)]).err().unwrap_or_default();
        assert!(errors.contains(expected), "{words}: {errors}");
    }
    let replica = Container { number: "2".into(), ..container("web", "container-port=80") };
    assert!(
        read("", vec![container("web", "container-port=80"), replica])
            .err()
            .unwrap()
            .contains("has several containers")
    );
}

#[test]
fn dependencies_become_needs_under_names_that_fit_a_host() {
    let web = depending(container("Web_UI", "container-port=80 needs=2nd.queue"), "job", Condition::Completed);
    let all = || {
        vec![
            depending(web.clone(), "gone", Condition::Started),
            container("job", "127.0.0.1:81:80"),
            container("2nd.queue", ""),
        ]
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

/// What becomes of the container `it` beside an app: `pod`, or what `check` says.
fn fate(it: Vec<Container>, is_needed: bool) -> String {
    let web = container("web", "container-port=80");
    let web = if is_needed { depending(web, "it", Condition::Started) } else { web };
    let manifest = read("", [vec![web], it].concat()).unwrap();
    assert_ne!(manifest.services.contains_key("it"), manifest.left_alone.contains_key("it"));
    assert_eq!(manifest.services["web"].needs.len(), usize::from(is_needed && manifest.services.contains_key("it")));
    manifest.left_alone.get("it").map_or("pod".to_owned(), |left| left.summary.clone())
}

#[test]
fn only_what_a_request_or_a_trigger_can_wake_gets_a_pod() {
    let it = |words| container("it", words);
    let with_label = |mut container: Container, key: &str, value: &str| {
        container.labels.insert(key.to_owned(), value.to_owned());
        container
    };
    for (container, is_needed, expected) in [
        (it(""), false, "no label"),
        (it(":8000:80"), false, "no label"),
        (it("worker=true"), false, "no app needs it"),
        (it("min-scale=1"), false, "pod"),
        (it(":8000:80 :8443:443 container-port=80"), false, "pod"),
        (it(":5432:5432"), true, "pod"),
        (it(":8000:80"), true, "port 80,"),
        (it(":25:25"), true, "port 25,"),
        (it("127.0.0.1:2525:25"), true, "pod"),
        (Container { published_udp: [51820].into(), ..it("") }, true, "port 51820,"),
        (with_label(it(""), "traefik.http.routers.a.rule", "Host(`a`)"), true, "Traefik connects"),
        (with_label(it(""), "traefik.enable", "false"), true, "pod"),
        (with_label(it(""), "caddy_0", "a.example"), true, "Caddy connects"),
        (it("enable=false"), true, "enable is false"),
        (it(":8000:80 enable=true"), true, "pod"),
        (Container { declared: Declared::Orphan, ..it("") }, true, "no longer has it"),
        (Container { is_zeroscale: true, ..it(":8080:8080") }, true, "runs zeroscale"),
    ] {
        let fate = fate(vec![container.clone()], is_needed);
        assert!(fate.contains(expected), "{container:?}: {fate}");
    }
    assert!(fate(vec![it(""), Container { number: "2".into(), ..it("") }], true).contains("several replicas"));
}

#[test]
fn a_container_without_a_pod_is_started_only_if_compose_would_run_it() {
    for (declared, restart, words, starts) in [
        (Declared::Always, Restart::Never, "", true),
        (Declared::Always, Restart::Always, "enable=false", false),
        (Declared::InProfile, Restart::Always, "", false),
        (Declared::Orphan, Restart::Always, "", false),
        (Declared::Unknown, Restart::Never, "", false),
        (Declared::Unknown, Restart::Never, "worker=true", true),
        (Declared::Unknown, Restart::Always, "", true),
    ] {
        let fate = fate(vec![Container { declared, restart, ..container("it", words) }], false);
        assert_eq!(fate.contains("starts it once"), starts, "{declared:?} {restart:?} {words}: {fate}");
    }
}

#[test]
fn check_names_each_step_of_compose_and_no_container_is_first_started_without_one() {
    let copying = Steps { copies: ["configs"].into(), ..Steps::default() };
    let hooked = Steps { hooks: ["post_start"].into(), ..Steps::default() };
    for (steps, note) in
        [(copying, "only Compose copies its `configs`"), (hooked, "only Compose runs its `post_start`")]
    {
        let with_steps =
            |words| Container { steps: steps.clone(), declared: Declared::Always, ..container("it", words) };
        let notes = read("", vec![with_steps("container-port=80")]).unwrap().notes;
        assert!(notes.iter().any(|text| text.contains(note)), "{notes:?}");
        assert!(fate(vec![with_steps("")], false).contains("its start needs Compose"));
    }
}

#[test]
fn a_front_proxy_keeps_only_the_apps_awake_that_it_may_reach_directly() {
    let proxy = depending(depending(container("proxy", ":443:443"), "a", Condition::Started), "b", Condition::Started);
    let apps = [container("a", "container-port=80 hosts=a.example"), container("b", "container-port=80")];
    let manifest = read("", [&apps[..], &[proxy]].concat()).unwrap();
    assert_eq!(Vec::from_iter(&manifest.left_alone["proxy"].bystander.keeps), ["b"]);
}
