//! Six real apps with their plain commands lose no acknowledged write, and no other machine reaches them.
//!
//! `ZEROSCALE_TEST_SEED` and `ZEROSCALE_TEST_STEPS` choose another or a longer run.

use super::exposure::network::{Neighbour, enter};
use super::real_apps::{PATIENCE, at_home};
use super::*;
use crate::support::installed;
use rustix::process::Signal;
use std::process::Command;

/// The only keys beside `command` say which apps are workers, and who uses them. gunicorn, Gitea and, with this
/// option, json-server listen on all addresses.
const APPS: &str = "apps:
  notes: {command: json-server --quiet --host 0.0.0.0 --port $PORT db.json}
  git: {command: gitea web --work-path $PWD/gitea --port $PORT}
  lab: {command: jupyter lab --allow-root --no-browser --port $PORT --ServerApp.local_hostnames lab.localhost}
  orders: {command: 'gunicorn orders:app', needs: [{name: redis, ready: true}, jobs]}
  jobs: {command: rq worker, worker: true, needs: [redis]}
  redis: {command: redis-server --bind 127.0.0.1, worker: true, readiness-command: redis-cli ping}
";
const SETUP: &str = r#"echo '{"notes": []}' > db.json
mkdir -p gitea/custom/conf
printf '[database]\nDB_TYPE = sqlite3\n[security]\nINSTALL_LOCK = true\n' > gitea/custom/conf/app.ini
gitea --work-path $PWD/gitea migrate
gitea --work-path $PWD/gitea admin user create --admin --username ann --password only-for-this-test --email a@b.example"#;

/// A way to write a name, and to read all names.
struct Store {
    service: &'static str,
    method: &'static str,
    /// `NAME` stands for the name.
    write: &'static str,
    read: &'static str,
}

const STORES: [Store; 5] = [
    Store { service: "notes", method: "POST", write: "/notes", read: "/notes" },
    Store { service: "git", method: "POST", write: "/api/v1/orgs", read: "/api/v1/orgs/NAME" },
    Store { service: "lab", method: "PUT", write: "/api/contents/NAME", read: "/api/contents/NAME" },
    Store { service: "orders", method: "POST", write: "/now", read: "/" },
    Store { service: "orders", method: "POST", write: "/later", read: "/" },
];

impl Store {
    /// The body of a response with a status of 2xx.
    async fn call(&self, path: &str, name: &str, options: &[&str]) -> Option<String> {
        let login = match self.service {
            "git" => ["-u", "ann:only-for-this-test"],
            _ => ["-H", "Authorization: token only-for-this-test"],
        };
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--fail", "-H", "Content-Type: application/json"]).args(login).args(options);
        curl.arg(format!("http://{}.localhost:8080{}", self.service, path.replace("NAME", name)));
        let output = tokio::task::spawn_blocking(move || curl.output().unwrap()).await.unwrap();
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
    }

    /// Returns whether the write was acknowledged before the client left, after this many seconds.
    async fn write(&self, name: &str, patience: f64) -> bool {
        let body = json!({"name": name, "username": name, "type": "file", "format": "text", "content": name});
        let options = ["-X", self.method, "-d", &body.to_string(), "--max-time", &patience.to_string()];
        self.call(self.write, name, &options).await.is_some()
    }

    async fn has(&self, name: &str) -> bool {
        self.call(self.read, name, &[]).await.is_some_and(|text| text.contains(&format!("\"{name}\"")))
    }
}

#[tokio::test]
#[ignore = "needs the apps"]
async fn every_acknowledged_write_outlasts_bursts_leaving_clients_sleeps_edits_and_kills() {
    if !installed(&["json-server", "--version"]) {
        return;
    }
    let Some(_network) = enter() else { return };
    let neighbour = Neighbour::connect().await;
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let mut random = fastrand::Rng::with_seed(number("ZEROSCALE_TEST_SEED", 1));
    let file = File::with(APPS);
    let home = file.folder.path();
    std::fs::write(home.join("orders.py"), include_str!("orders.py")).unwrap();
    let setup = at_home(Command::new("sh").args(["-ec", SETUP]), home).output().unwrap();
    assert!(setup.status.success(), "{setup:?}");
    let up = async || Instance::launch(at_home(&mut zeroscale(["up", "services.yaml"]).unwrap(), home)).await.unwrap();
    // Dropping an instance would kill its apps.
    let mut instances = vec![up().await];

    let mut acknowledged = Vec::new();
    let mut steps = Vec::from_iter(0..number("ZEROSCALE_TEST_STEPS", 4));
    random.shuffle(&mut steps);
    for step in steps {
        let instance = instances.last().unwrap();
        let mut writes = JoinSet::new();
        for (index, store) in STORES.iter().enumerate() {
            let burst = if store.service == "notes" { 100 } else { random.u32(3..10) };
            for count in 0..burst {
                let name = format!("n{step}-{index}-{count}");
                let leaves = count > 0 && random.u8(..4) == 0;
                let patience = if leaves { 0.01 + random.f64() / 10.0 } else { PATIENCE.as_secs_f64() };
                writes.spawn(async move {
                    let is_acknowledged = store.write(&name, patience).await;
                    assert!(is_acknowledged || leaves, "{}: {name}", store.service);
                    is_acknowledged.then_some((store, name))
                });
            }
        }
        if step % 4 == 0 {
            file.save(APPS.replace("{command:", &format!("{{environment: {{STEP: {step}}}, command:")));
        }
        acknowledged.extend(writes.join_all().await.into_iter().flatten());
        assert_eq!(neighbour.open_ports(), [0; 0]);
        match step % 4 {
            1 => {
                for store in &STORES {
                    output(instance, &format!("sleep {}", store.service)).await;
                }
                instance.until_zero().await.unwrap();
            }
            2 => {
                instance.signal(Signal::KILL).unwrap();
                instance.ended().await.unwrap();
                instances.push(up().await);
            }
            _ => {}
        }
    }
    for (store, name) in &acknowledged {
        poll(PATIENCE, async || store.has(name).await, |is_there| *is_there).await.expect(name);
    }
    println!("figure: {} acknowledged writes", acknowledged.len());
}
