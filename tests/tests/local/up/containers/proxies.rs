//! The shipped examples: the manual's Compose project, and Zeroscale's image behind a real Traefik and a real Caddy.

use super::*;
use tests::support::task::{Example, Platform};

/// Stands in for the examples' app. Its page prints the forwarded scheme and port.
const APP: &str = r#"mkdir -p /tmp/cgi-bin; printf '#!/bin/sh\necho\necho $HTTP_X_FORWARDED_PROTO $HTTP_X_FORWARDED_PORT\n' \
    >/tmp/cgi-bin/page; chmod +x /tmp/cgi-bin/page; httpd -p 80 -h /tmp; trap exit TERM; sleep 1000 & wait"#;

/// Stands in for the image `nginx`.
const NGINX: &str = "echo Welcome to nginx >/tmp/index.html; httpd -p 80 -h /tmp; trap exit TERM; sleep 1000 & wait";

fn the_task_works_as_pasted(engine: Engine) {
    checked(Command::new(engine.0).args(["create", "--name", "nginx", "localhost/base:1", "sh", "-c", NGINX]));
    engine.run("commit nginx nginx:latest");
    let page = std::fs::read_to_string(repository().join("docs/machine/containers.md")).unwrap();
    let example = Example::of(&page, Platform::Local).unwrap();
    let script = example.script.replace("docker compose", "docker-compose");
    let folder = tempfile::tempdir().unwrap();
    let mut shell = Command::new("bash");
    shell.args(["-ec", &format!("PATH=$ZEROSCALE_BIN_DIR:$PATH\n{script}docker-compose down")]);
    shell.current_dir(&folder).envs(["XDG_RUNTIME_DIR", "XDG_STATE_HOME"].map(|name| (name, folder.path())));
    example.assert_printed(&checked(&mut shell));
}

pub(super) async fn the_examples_work_as_written(engine: Engine) {
    the_task_works_as_pasted(engine);
    let folder = tempfile::tempdir().unwrap();
    let archive = folder.path().join("zeroscale.tar");
    let mut pack = Command::new(repository().join("deploy/pack-image"));
    pack.arg(&archive).arg(format!("localhost/zeroscale/zeroscale:{}", env!("CARGO_PKG_VERSION")));
    checked(pack.arg(binaries::zeroscale().unwrap()).env("ZEROSCALE_GZIP_LEVEL", "1"));
    engine.run(&format!("load --input {}", archive.display()));
    checked(Command::new(engine.0).args(["create", "--name", "model", "localhost/base:1", "sh", "-c", APP]));
    engine.run("commit model vaultwarden/server:latest");

    for proxy in ["traefik", "caddy"] {
        let example = repository().join(format!("deploy/examples/compose/{proxy}/compose.yaml"));
        let project = Project { name: "vault", file: File::with(std::fs::read(example).unwrap()) };
        project.compose("up -d");
        let get = async || {
            let mut curl = Command::new("curl");
            curl.args(["-sk", "--max-time", "30", "--resolve", "vault.localhost:443:127.0.0.1"]);
            String::from_utf8(curl.arg("https://vault.localhost/cgi-bin/page").output().unwrap().stdout).unwrap()
        };
        poll(TIMEOUT, get, |page| page == "https 443\n").await.unwrap();
        project.compose("exec -T zeroscale zeroscale sleep vault");
        assert_eq!(engine.names(""), [format!("vault-{proxy}-1"), "vault-zeroscale-1".to_owned()]);
        assert_eq!(get().await, "https 443\n", "{proxy}");
        let log = project.compose("logs zeroscale");
        assert!(!log.contains("WARN") && !log.contains("ERROR"), "{log}");
        project.compose("down --volumes");
    }
}
