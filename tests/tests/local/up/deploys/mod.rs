//! A deploy as an operation: a directory of apps, `rollout-status`, release commands and pauses.

mod files;
mod outcomes;
mod pauses;
mod random;
mod releases;

use super::*;
use crate::support::{free_port, python};
use rustix::process::Signal;
use std::path::Path;

/// It responds with its version and its pid.
const APP: &str = "
version = os.environ.get('V', 'unset')
if version.startswith('crash'): print('loading', version, flush=True); raise SystemExit('a module is missing')
if version.startswith('hang'): time.sleep(1000)
serve(listen(), lambda _: (200, f'{version} {os.getpid()}'))";
/// Adds a line to the file `releases`, and fails for a version that says so.
const RELEASE: &str = r#"echo "$K_SERVICE $V" >> releases; echo "migrating to $V"; test "${V#unmigrated}" = "$V""#;

/// An entry of `apps` that runs [`APP`].
fn app(version: &str, more: Value) -> Value {
    let mut command = python(APP);
    command.insert(1, "-S".into());
    let mut app = entry(&command, json!({"environment": {"V": version}, "sleep-after": "1h"}));
    if version.starts_with("hang") {
        app["start-timeout"] = json!("1s");
    }
    app.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    app
}

fn with_release(version: &str) -> Value {
    app(version, json!({"release-command": RELEASE}))
}

fn file_of(name: &str, app: Value) -> String {
    json!({"apps": {name: app}}).to_string()
}

/// A directory of apps, and the instances that have run it, all on one port and with one state.
struct Host {
    root: TempDir,
    address: SocketAddr,
    /// Dropping an instance would kill its apps.
    instances: Vec<Instance>,
}

impl Host {
    /// It starts with an empty directory.
    async fn new() -> Host {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("apps")).unwrap();
        let mut host = Host { root, address: ([127, 0, 0, 1], free_port()).into(), instances: Vec::new() };
        host.start().await;
        host
    }

    async fn start(&mut self) {
        // The state must not depend on how the directory is spelt.
        let spellings = ["apps".into(), self.path(""), "./apps/".into()];
        let mut up = zeroscale(["up", "--state-dir=state", &format!("--listen={}", self.address)]).unwrap();
        up.arg(&spellings[self.instances.len() % spellings.len()]).current_dir(self.root.path());
        self.instances.push(Instance::launch(&mut up).await.unwrap());
    }

    async fn stop(&self, signal: Signal) {
        self.instance().signal(signal).unwrap();
        self.instance().ended().await.unwrap();
    }

    async fn restart(&mut self, signal: Signal) {
        self.stop(signal).await;
        self.start().await;
    }

    fn instance(&self) -> &Instance {
        self.instances.last().unwrap()
    }

    fn path(&self, file: &str) -> PathBuf {
        self.root.path().join("apps").join(file)
    }

    fn write(&self, file: &str, text: impl AsRef<[u8]>) {
        std::fs::write(self.path(file), text).unwrap();
    }

    fn save(&self, name: &str, app: Value) {
        self.write(&format!("{name}.yaml"), file_of(name, app));
    }

    /// Saves an app that must come to serve.
    async fn deploy(&self, name: &str, app: Value) {
        self.save(name, app);
        self.output(&format!("rollout-status {name}")).await;
    }

    /// Saves an app that must not, and returns the error.
    async fn fail(&self, name: &str, app: Value) -> String {
        self.save(name, app);
        self.error(&format!("rollout-status {name}")).await
    }

    async fn output(&self, line: &str) -> String {
        output(self.instance(), line).await
    }

    async fn error(&self, line: &str) -> String {
        error(self.instance(), line).await
    }

    /// The version and the pid that serve.
    async fn process(&self, name: &str) -> String {
        text(self.address, name).await
    }

    async fn version(&self, name: &str) -> String {
        self.process(name).await.split(' ').next().unwrap().to_owned()
    }

    fn releases(&self) -> Vec<String> {
        lines(&self.path("releases"))
    }
}

fn lines(file: &Path) -> Vec<String> {
    std::fs::read_to_string(file).unwrap_or_default().lines().map(str::to_owned).collect()
}
