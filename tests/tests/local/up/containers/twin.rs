//! The same seeded actions go to a managed project and to a plain one, whose behaviour is the reference.

use super::owner::UNDISTURBED;
use super::*;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::{sleep, timeout};

const APPS: [&str; 2] = ["web", "admin"];
/// Those that a request may wake.
const MANAGED: [&str; 4] = ["web", "admin", "db", "migrate"];
const ALL: [&str; 7] = ["web", "admin", "db", "migrate", "cron", "seed", "restore"];

#[derive(Debug)]
enum Action {
    Request(&'static str),
    /// A line for Compose that starts nothing.
    Halt(String),
    /// One that may start containers.
    Start(String),
    /// `up -d` with a new version of the apps and their migration.
    Update,
    /// Time for the managed project to fall asleep.
    Idle,
    RestartEngine(Signal),
}

fn services(version: usize) -> Value {
    let lasting = json!({"restart": "unless-stopped", "expose": ["8000"]});
    let app = |name: &str, depends_on: Value| {
        // Its page is empty while its database is away.
        let page = format!(
            "#!/bin/sh\necho\ntimeout 2 wget -qO /dev/null http://db:8000/cgi-bin/page && echo page:{name}-{version}\n"
        );
        let serve = format!(
            "mkdir -p /tmp/cgi-bin; printf '{page}' >/tmp/cgi-bin/page; chmod +x /tmp/cgi-bin/page; exec httpd -f -p 8000 -h /tmp"
        );
        let mut app = noting(name, &serve, lasting.clone());
        app["depends_on"] = depends_on;
        app["labels"] = json!({"zeroscale.dev/container-port": "8000"});
        app
    };
    let started = json!({"condition": "service_started"});
    json!({
        "web": app("web", json!({"db": started, "migrate": {"condition": "service_completed_successfully"}})),
        "admin": app("admin", json!({"db": started})),
        "db": noting("db", SERVER, lasting.clone()),
        "migrate": noting("migrate", &format!("sleep 0.5; echo {version}"), json!({"depends_on": ["db"]})),
        "cron": noting("cron", "exec sleep 1000", json!({"restart": "unless-stopped"})),
        "seed": noting("seed", "exit 1", json!({})),
        "restore": noting("restore", "", json!({"profiles": ["tools"]})),
    })
}

fn choose(random: &mut fastrand::Rng) -> Action {
    let service = *random.choice(&["web", "admin", "db", "cron"]).unwrap();
    match random.u32(..20) {
        0..6 => Action::Request(random.choice(APPS).unwrap()),
        6 => Action::Halt("stop".into()),
        7 | 8 => Action::Halt(format!("stop {service}")),
        9 => Action::Halt(format!("pause {service}")),
        10 => Action::Halt(format!("kill {service}")),
        11 | 12 => Action::Start("up -d".into()),
        13 => Action::Start(format!("restart --no-deps {service}")),
        14 => Action::Start(format!("up -d --force-recreate --no-deps {service}")),
        15 | 16 => Action::Update,
        17 | 18 => Action::Idle,
        _ => Action::RestartEngine(random.choice([Signal::TERM, Signal::KILL]).unwrap()),
    }
}

struct Twins {
    engine: Engine,
    managed: Project,
    plain: Project,
    instance: Instance,
    version: usize,
    /// The services that the owner has stopped while they ran, and that nothing has started since.
    stopped: BTreeSet<&'static str>,
    story: String,
}

pub(super) async fn a_managed_project_serves_whenever_a_plain_one_does(engine: Engine) {
    let variable = |name, default| std::env::var(name).map_or(default, |value| value.parse().unwrap());
    let seed = variable("ZEROSCALE_TEST_SEED", 7);
    let mut random = fastrand::Rng::with_seed(seed);
    let [managed, plain] = ["managed", "plain"].map(|name| Project::with_services(name, services(0)));
    for project in [&managed, &plain] {
        project.compose("create restore");
        project.compose("up -d");
    }
    let instance = managed.up("--sleep-after 3s").await;
    let story = format!("ZEROSCALE_TEST_SEED={seed}");
    let mut twins = Twins { engine, managed, plain, instance, version: 0, stopped: BTreeSet::new(), story };
    let mut served = 0;
    for _ in 0..variable("ZEROSCALE_TEST_STEPS", 10) {
        served += twins.step(choose(&mut random)).await;
    }
    twins.step(Action::Start("up -d".into())).await;
    for app in APPS {
        assert_eq!(twins.step(Action::Request(app)).await, 1, "the plain project does not serve: {}", twins.story);
    }
    eprintln!("{} requests were compared on {}", served + APPS.len(), engine.0);
}

fn starts(project: &Project) -> BTreeMap<&'static str, usize> {
    ALL.into_iter().map(|service| (service, project.count(&format!("{service} start")))).collect()
}

impl Twins {
    /// Returns how many responses were compared.
    async fn step(&mut self, action: Action) -> usize {
        self.story += &format!("\n{action:?}");
        let before = [starts(&self.managed), starts(&self.plain)];
        let mut compared = 0;
        match &action {
            Action::Request(app) => compared += usize::from(self.request(app).await),
            Action::Halt(line) => self.halt(line).await,
            Action::Start(line) => self.start(line).await,
            Action::Update => {
                self.version += 1;
                self.managed.describe(&services(self.version));
                self.plain.describe(&services(self.version));
                self.start("up -d").await;
            }
            Action::Idle => sleep(2 * UNDISTURBED).await,
            Action::RestartEngine(signal) => {
                self.unpause().await;
                self.engine.restart(*signal).await;
            }
        }
        if !matches!(action, Action::Request(_) | Action::Idle) {
            sleep(UNDISTURBED).await;
        }
        if matches!(action, Action::RestartEngine(_)) && self.stopped.iter().all(|service| !MANAGED.contains(service)) {
            // What was awake starts again, one container after another, and that belongs to this step.
            let status = async || output(&self.instance, "status").await;
            poll(TIMEOUT, status, |table| !table.contains("waking") && !table.contains("not ready"))
                .await
                .expect(&self.story);
        }
        let after = [starts(&self.managed), starts(&self.plain)];
        for service in ALL {
            let [ours, plain] = [0, 1].map(|twin| after[twin][service] - before[twin][service]);
            let may_wake = match action {
                Action::Halt(_) | Action::Idle => false,
                Action::Request(_) => true,
                _ => !self.stopped.contains(service),
            };
            let allowed = plain.max(usize::from(may_wake && MANAGED.contains(&service)));
            assert!(ours <= allowed, "{service} was started {ours} times: {}\n{}", self.story, self.instance.output());
            if ours > 0 {
                self.stopped.remove(service);
            }
        }
        compared
    }

    async fn both(&self, line: &str) -> (bool, bool) {
        tokio::join!(self.managed.try_compose(line), self.plain.try_compose(line))
    }

    async fn halt(&mut self, line: &str) {
        if !line.starts_with("pause") {
            self.unpause().await;
        }
        let running = self.engine.names("");
        self.both(line).await;
        let is_named = |service: &&str| line == "stop" || line.ends_with(service) && !line.starts_with("pause");
        self.stopped.extend(ALL.into_iter().filter(is_named).filter(|it| running.contains(&format!("managed-{it}-1"))));
    }

    async fn start(&mut self, line: &str) {
        self.unpause().await;
        self.stopped.retain(|service| line != "up -d" && !line.ends_with(service));
        let (ours, plain) = self.both(line).await;
        assert!(ours || !plain, "Compose fails only beside Zeroscale: {}\n{}", self.story, self.instance.output());
    }

    /// Compose refuses most commands for a paused container.
    async fn unpause(&self) {
        for container in self.engine.names("--all --filter status=paused ") {
            self.engine.run(&format!("unpause {container}"));
        }
    }

    /// Returns whether the plain project serves.
    async fn request(&mut self, app: &'static str) -> bool {
        let networks = self.engine.inspect(&format!("plain-{app}-1"))["NetworkSettings"]["Networks"].take();
        let expected = format!("page:{app}-{}", self.version);
        let mut plain = String::new();
        if let Some(ip) = networks["plain_default"]["IPAddress"].as_str().and_then(|ip| ip.parse().ok()) {
            plain = text_within(UNDISTURBED, SocketAddr::new(ip, 8000), app).await;
        }
        if !plain.contains(&expected) {
            // A request would wake what the owner has stopped, and the twins would differ from then on.
            return false;
        }
        let ours = text_within(TIMEOUT, self.instance.address, app).await;
        assert!(ours.contains(&expected), "{ours:?} is not {expected}: {}\n{}", self.story, self.instance.output());
        true
    }
}

/// Empty if no response comes.
async fn text_within(limit: Duration, address: SocketAddr, app: &str) -> String {
    let request = Request::get("").path("/cgi-bin/page").body(1);
    let response = timeout(limit, request.send_to(&format!("{app}.localhost"), address)).await;
    response.ok().and_then(Result::ok).map(|response| response.text).unwrap_or_default()
}
