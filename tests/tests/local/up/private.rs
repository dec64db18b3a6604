//! What the user has not published stays with that user, on that machine.

use super::exposure::network::{Neighbour, enter};
use super::stateful::*;
use super::*;
use crate::support::python;
use std::os::unix::process::CommandExt;
use std::process::Command;

const NOBODY: u32 = 65534;

/// The status that a program of `user` gets.
fn status_for(user: u32, url: &str, headers: &[&str]) -> String {
    let mut curl = Command::new("curl");
    curl.args(["-s", "-o", "/dev/null", "-w", "%{http_code}", url]).args(headers.iter().flat_map(|line| ["-H", line]));
    String::from_utf8(curl.uid(user).output().unwrap().stdout).unwrap()
}

#[tokio::test]
async fn another_machine_reaches_neither_an_app_on_all_addresses_nor_a_bare_port() {
    let Some(_network) = enter() else { return };
    let neighbour = Neighbour::connect().await;
    let app = |script: &str, keys| entry(&python(script), keys);
    let dual = "serve(socket.create_server(('::', PORT), family=socket.AF_INET6, dualstack_ipv6=True))";
    let shared =
        "both = [socket.create_server(('', PORT), reuse_port=True) for _ in range(2)]\nserve(both[os.fork() > 0])";
    let apps = json!({
        "web": app("serve(listen('0.0.0.0'))", json!({"port": 8081})),
        "six": app(dual, json!({"port": ":8082", "readiness-path": "/"})),
        "child": app("os.fork() and os.wait()\nserve(listen('0.0.0.0'))", json!({})),
        "shared": app(shared, json!({})),
        "second": app("other = listen('0.0.0.0', 2222)\nserve(listen())", json!({})),
    });
    let file = File::with(json!({"apps": apps}).to_string());
    let instance = Instance::launch(zeroscale(["up", "--listen=:8080"]).unwrap().arg(&file.path)).await.unwrap();
    for _ in 0..2 {
        for name in ["web", "six", "child", "shared", "second"] {
            assert_eq!(status_for(0, &format!("http://{name}.localhost:8080/"), &[]), "200");
        }
        assert_eq!(neighbour.open_ports(), [2222, 8080, 8082]);
        output(&instance, "restart web").await;
    }
}

#[tokio::test]
async fn another_user_reaches_no_local_name_and_passes_no_address_list_unless_it_ran_sudo() {
    let Some(_network) = enter() else { return };
    let listed = json!({"hosts": "shop.localhost", "guards": {"allow": ["127.0.0.1"]}});
    let apps = json!({"web": entry(&app_command(), json!({"port": 8081})), "shop": entry(&app_command(), listed)});
    let file = File::with(json!({"apps": apps}).to_string());
    let visitor = ["X-Forwarded-For: 198.51.100.9"];
    for (sudo_user, expected) in [(1, ["404", "403", "200"]), (NOBODY, ["200"; 3])] {
        let mut up = zeroscale(["up"]).unwrap();
        let instance = Instance::launch(up.arg(&file.path).env("SUDO_UID", sudo_user.to_string())).await.unwrap();
        let urls = ["web.localhost:8080", "shop.localhost:8080", "localhost:8081"];
        assert_eq!(urls.map(|url| status_for(NOBODY, url, &[])), expected);
        assert_eq!(urls.map(|url| status_for(0, url, &[])), ["200"; 3]);
        assert_eq!(urls.map(|url| status_for(0, url, &visitor)), ["404", "403", "200"]);
        instance.signal(rustix::process::Signal::TERM).unwrap();
        instance.ended().await.unwrap();
    }
}
