//! A sidecar that somebody starts by hand, in front of any server.

use std::net::SocketAddr;
use std::process::Command;
use tests::support::*;

fn queue_proxy(flags: &str) -> Command {
    let mut command = Command::new(binaries::queue_proxy().unwrap());
    command.env_clear().args(flags.split_whitespace());
    command
}

fn start(app: &App, flags: &str) -> (Process, SocketAddr) {
    let mut command = queue_proxy(&format!("--app-port {} --listen 0 {flags}", app.address.port()));
    let process = Process::spawn(command.env("ZEROSCALE_APP_ADDR", app.address.ip().to_string()));
    let address = process.find_line("its port", |line| port_after(line, "Starting http server main:"));
    (process, address)
}

fn errors(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    String::from_utf8(output.stderr).unwrap()
}

#[tokio::test]
async fn it_needs_only_the_apps_port_and_opens_one_port_on_loopback() {
    let app = App::start().await;
    let (process, address) = start(&app, "");
    assert_ok(&mut send(address, GET).await).await;
    assert_eq!(process.logged_lines("Starting http server", 1).await.len(), 1);
    let other_address = SocketAddr::from(([127, 0, 0, 2], address.port()));
    assert!(std::net::TcpStream::connect(other_address).is_err());
    process.terminate();
    assert_eq!(process.exit_code().await, 0);
}

#[tokio::test]
async fn its_flags_limit_queue_and_time_out_requests() {
    let app = App::gated().await;
    let (_process, address) = start(&app, "--container-concurrency 1 --queue-depth 0");
    let mut admitted = send(address, GET).await;
    wait_for("the app has the request", async || !app.take_heads().is_empty()).await.unwrap();
    let refused = read_head(&mut send(address, GET).await).await;
    assert!(refused.starts_with("HTTP/1.1 503") && refused.contains("queue_full"), "{refused}");
    app.release();
    assert_ok(&mut admitted).await;

    let (_process, address) = start(&app, "--timeout 1s");
    let late = read_head(&mut send(address, GET).await).await;
    assert!(late.starts_with("HTTP/1.1 504"), "{late}");
}

#[test]
fn its_errors_name_the_flags_and_strict_mode_still_requires_knatives_variables() {
    for (flags, named) in [("", "--app-port"), ("--app-port 8012", "--listen"), ("--app-port 1 --limit=2", "--limit")] {
        let errors = errors(&mut queue_proxy(flags));
        assert!(errors.contains(named) && errors.lines().count() == 1, "{flags}: {errors}");
    }
    let strict = errors(queue_proxy("--app-port 9000").env("ZEROSCALE_COMPAT", "strict"));
    assert_eq!(strict.lines().filter(|line| line.starts_with("required key")).count(), 11, "{strict}");
}

#[tokio::test]
async fn its_tls_port_names_the_scheme_in_every_version() {
    let folder = tempfile::tempdir().unwrap();
    let pair = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    std::fs::write(folder.path().join("tls.crt"), pair.cert.pem()).unwrap();
    std::fs::write(folder.path().join("tls.key"), pair.signing_key.serialize_pem()).unwrap();
    let app = App::start().await;
    let mut command = queue_proxy(&format!("--app-port {} --listen 0", app.address.port()));
    command.env("ZEROSCALE_APP_ADDR", app.address.ip().to_string());
    let process = Process::spawn(command.env("ZEROSCALE_CERT_DIR", folder.path()).env("QUEUE_SERVING_TLS_PORT", "0"));
    let address = process.find_line("its port", |line| port_after(line, "Starting http server main-tls:"));
    for version in ["--http1.0", "--http1.1", "--http2"] {
        let mut curl = Command::new("curl");
        curl.args(["-fsk", "--noproxy", "*", version, &format!("https://{address}/")]);
        assert_eq!(tokio::task::spawn_blocking(move || curl.output()).await.unwrap().unwrap().stdout, b"ok");
        assert!(app.take_heads().concat().to_lowercase().contains("x-forwarded-proto: https"), "{version}");
    }
}
