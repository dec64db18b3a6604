//! The apps of `docs/machine/real-apps.md`, set up as that page says. Each keeps its data through a sleep, a restart and an edit.

use super::*;
use crate::support::installed;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// A cold Python or Node app on a busy machine.
pub(super) const PATIENCE: Duration = Duration::from_secs(180);
/// Fails on a 4xx or a 5xx, and keeps cookies as a browser does.
const CURL: &str = "curl() { command curl --silent --show-error --fail -b cookies -c cookies \"$@\"; }";
/// Makes curl open a WebSocket, as a page of the app would.
const UPGRADE: &str = "-i --max-time 3 -H \"Origin: $URL\" -H 'Connection: upgrade' -H 'Upgrade: websocket' \
    -H 'Sec-WebSocket-Version: 13' -H 'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=='";

#[tokio::test]
#[ignore = "needs the apps"]
async fn code_server_keeps_its_session_and_accepts_the_editors_websocket() {
    let log_in = "curl -d password=$PASSWORD $URL/login";
    let upgrade = format!("curl {UPGRADE} \"$URL/?reconnectionToken=a\"");
    let read = format!("curl -L $URL/ | grep -q workbench && {upgrade} | grep '101 Switching'");
    survives("code", log_in, &read).await;
}

#[tokio::test]
#[ignore = "needs the apps"]
async fn syncthing_keeps_its_options() {
    let options = "-H \"X-API-Key: $STGUIAPIKEY\" $URL/rest/config/options";
    let write = format!("curl -X PATCH -d '{{\"maxSendKbps\": 4711}}' {options}");
    survives("sync", &write, &format!("curl {options} | grep 4711")).await;
}

#[tokio::test]
#[ignore = "needs the apps"]
async fn django_keeps_a_login_and_knows_only_its_own_name() {
    let log_in = "echo 'DEBUG = False; ALLOWED_HOSTS = [\"shop.localhost\"]' >> shop/shop/settings.py
        DJANGO_SUPERUSER_PASSWORD=$PASSWORD python3 shop/manage.py createsuperuser --no-input --username ann --email a@b.example
        curl $URL/admin/login/
        token=$(awk '/csrftoken/ { print $7 }' cookies)
        curl -d \"username=ann&password=$PASSWORD&csrfmiddlewaretoken=$token\" $URL/admin/login/";
    survives("shop", log_in, "curl $URL/admin/ | grep 'Site administration'").await;
}

#[tokio::test]
#[ignore = "needs the apps"]
async fn gitea_keeps_a_pushed_commit() {
    let push = "curl $URL/
        gitea --work-path \"$PWD/gitea\" admin user create --admin --username ann --password $PASSWORD --email a@b.example
        curl -u ann:$PASSWORD -d name=notes $URL/api/v1/user/repos | grep \"$URL/ann/notes.git\"
        git init -b main notes
        git -C notes -c user.name=ann -c user.email=a@b.example commit --allow-empty -m 'first note'
        git -C notes push http://ann:$PASSWORD@git.localhost:8080/ann/notes.git main";
    survives("git", push, "git ls-remote $URL/ann/notes.git | grep $(git -C notes rev-parse main)").await;
}

#[tokio::test]
#[ignore = "needs the apps"]
async fn jupyter_keeps_a_file() {
    let file = "-H \"Authorization: token $JUPYTER_TOKEN\" $URL/api/contents/note.txt";
    let write = format!(
        r#"mkdir .jupyter
        echo '{{"ServerApp": {{"allow_root": true}}}}' > .jupyter/jupyter_server_config.json
        curl -X PUT -d '{{"type": "file", "format": "text", "content": "first note"}}' {file}"#
    );
    survives("lab", &write, &format!("curl {file} | grep 'first note'")).await;
}

#[tokio::test]
#[ignore = "needs the apps"]
async fn node_red_keeps_a_flow_and_serves_the_webhook_that_wakes_it() {
    let write = r#"curl -H 'Content-Type: application/json' $URL/flow -d '{"label": "hook", "nodes": [
        {"id": "in", "type": "http in", "url": "/hook", "method": "post", "wires": [["out"]]},
        {"id": "out", "type": "http response"}]}'
        curl --retry 9 --retry-all-errors -d a=b $URL/hook"#;
    survives("flows", write, "curl -d note=first $URL/hook | grep first").await;
}

#[tokio::test]
#[ignore = "needs the apps"]
async fn marimo_accepts_the_editors_websocket() {
    let read = format!(
        "curl -L -o /dev/null \"$URL/?access_token=only-for-this-test\"
        curl {UPGRADE} \"$URL/ws?session_id=s_$RANDOM&file=__new__a\" | grep -a '101 Switching'"
    );
    survives("notebooks", "echo only-for-this-test > marimo-password", &read).await;
}

/// `write` and `read` are scripts. `read` fails unless it finds what `write` has stored.
async fn survives(name: &str, write: &str, read: &str) {
    if !installed(&["code-server", "--version"]) {
        return;
    }
    let Some(_network) = exposure::network::enter() else { return };
    let described = block("yaml");
    let file = File::with(&described);
    let home = file.folder.path();
    run(home, name, &block("sh"));
    let mut up = zeroscale(["up", "services.yaml"]).unwrap();
    let instance = Instance::launch(at_home(&mut up, home)).await.unwrap();
    run(home, name, write);
    run(home, name, read);

    output(&instance, &format!("sleep {name} --force")).await;
    run(home, name, read);
    output(&instance, &format!("restart {name}")).await;
    run(home, name, read);

    file.save(described.replace(&format!("  {name}:\n"), &format!("  {name}:\n    environment: {{TZ: UTC}}\n")));
    let has_moved = |status: &String| status.contains(&format!("{name}-00002")) && !status.contains("-00001");
    let status = async || output(&instance, &format!("status {name}")).await;
    let status = poll(PATIENCE, status, has_moved).await.unwrap();
    run(home, name, read);
    assert!(!status.contains("restarts"), "{status}");
}

/// The page's first code block in this language.
fn block(language: &str) -> String {
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/machine/real-apps.md")).unwrap();
    let (_, rest) = page.split_once(&format!("```{language}\n")).unwrap();
    rest.split_once("```").unwrap().0.to_owned()
}

pub(super) fn at_home<'a>(command: &'a mut Command, home: &Path) -> &'a mut Command {
    let secrets = ["PASSWORD", "STGUIAPIKEY", "JUPYTER_TOKEN"].map(|name| (name, "only-for-this-test"));
    // Debian's Python would not find the apps' modules.
    let path = std::env::var_os("PATH").unwrap();
    let (apps, others): (Vec<_>, Vec<_>) = std::env::split_paths(&path).partition(|it| it.join("code-server").exists());
    command.env("PATH", std::env::join_paths(apps.into_iter().chain(others)).unwrap());
    command.current_dir(home).env("HOME", home).envs(secrets).env("GITEA_I_AM_BEING_UNSAFE_RUNNING_AS_ROOT", "true")
}

fn run(home: &Path, name: &str, script: &str) {
    let mut shell = Command::new("bash");
    shell.args(["-ec", &format!("{CURL}\n{script}")]).env("URL", format!("http://{name}.localhost:8080"));
    let output = at_home(&mut shell, home).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
}
