//! The `--kube` commands reach a cluster by the ways that kubectl takes.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::json;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::mpsc;
use tests::support::{Process, binaries, port_after};

/// Makes a client certificate of version 1, and serves TLS to its holder alone.
const SERVER: &str = "
    key='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
    openssl req -x509 $key -keyout ca.key -out ca.crt -subj /CN=ca
    for name in server client; do openssl req $key -keyout $name.key -out $name.csr -subj /CN=$name; done
    sign='openssl x509 -req -CA ca.crt -CAkey ca.key'
    $sign -in client.csr -out client.crt
    $sign -in server.csr -out server.crt -extfile <(echo subjectAltName=DNS:api.test)
    exec openssl s_server -accept 127.0.0.1:0 -cert server.crt -key server.key -CAfile ca.crt -Verify 1 -verify_return_error -www";

/// Accepts CONNECT or SOCKS 5 with a password, and returns what the client has sent.
fn greet(mut client: &TcpStream) -> String {
    let mut reader = BufReader::new(client);
    let mut greeting = Vec::new();
    if reader.fill_buf().unwrap()[0] == 5 {
        for reply in [&[5, 2][..], &[1, 0], &[5, 0, 0, 1, 0, 0, 0, 0, 0, 0]] {
            let mut message = [0; 512];
            let length = reader.read(&mut message).unwrap();
            greeting.extend(&message[..length]);
            client.write_all(reply).unwrap();
        }
    } else {
        while reader.read_until(b'\n', &mut greeting).unwrap() > 2 {}
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
    }
    String::from_utf8_lossy(&greeting).into_owned()
}

fn start_proxy(server: SocketAddr) -> (SocketAddr, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (sender, greetings) = mpsc::channel();
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            sender.send(greet(&client)).unwrap();
            let upstream = TcpStream::connect(server).unwrap();
            for (from, to) in [(&client, &upstream), (&upstream, &client)] {
                let [mut from, mut to] = [from, to].map(|stream| stream.try_clone().unwrap());
                std::thread::spawn(move || {
                    let _ = std::io::copy(&mut from, &mut to);
                    to.shutdown(std::net::Shutdown::Write)
                });
            }
        }
    });
    (address, greetings)
}

#[test]
#[ignore = "needs openssl"]
fn a_cluster_is_reached_through_proxies_and_with_a_certificate_of_version_1() {
    let folder = tempfile::tempdir().unwrap();
    let server = Process::spawn(Command::new("bash").args(["-ec", SERVER]).current_dir(&folder));
    let address = server.find_line("its port", |line| port_after(line, "ACCEPT 127.0.0.1:"));
    let (proxy, greetings) = start_proxy(address);
    let key = BASE64_STANDARD.encode(std::fs::read(folder.path().join("client.key")).unwrap());
    let [http, socks] = ["http", "socks5"].map(|scheme| format!("{scheme}://me:secret@{proxy}"));
    for (host, proxy_url, variable, no_proxy, greeting) in [
        (&*address.to_string(), "", &*http, "", None),
        ("api.test", "", &proxy.to_string(), "other,,", Some("CONNECT api.test:443")),
        ("api.test", &http, "", "*", Some("Basic bWU6c2VjcmV0")),
        ("api.test", "", &socks, "", Some("secret")),
        ("api.test", "", &format!("me@corp:p@ss@{proxy}/"), "", Some("Basic bWVAY29ycDpwQHNz")),
        (&address.to_string(), "", r"http://CORP\me:secret@proxy", "*", None),
    ] {
        let config = json!({
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": {
                "server": format!("https://{host}"), "certificate-authority": "ca.crt", "tls-server-name": "api.test",
                "proxy-url": proxy_url,
            }}],
            "users": [{"name": "u", "user": {"client-certificate": "client.crt", "client-key-data": key}}],
        });
        let path = folder.path().join("config");
        std::fs::write(&path, config.to_string()).unwrap();
        let mut command = Command::new(binaries::zeroscale().unwrap());
        let paths = std::env::join_paths([folder.path().join("absent"), path]).unwrap();
        command.env_clear().env("KUBECONFIG", paths).envs([("HTTPS_PROXY", variable), ("NO_PROXY", no_proxy)]);
        let error = String::from_utf8(command.args(["status", "--kube"]).output().unwrap().stderr).unwrap();
        // The server's page is not JSON, so this error shows that it has responded.
        assert!(error.contains("the response does not decode"), "{greeting:?}: {error}");
        let seen = String::from_iter(greetings.try_iter());
        assert!(greeting.map_or(seen.is_empty(), |greeting| seen.contains(greeting)), "{seen}");
    }
}

const SECRET: &str = "made-up-word";

/// Runs `status --kube` with these files. Returns its errors, and the `Authorization` header that the server has got.
fn with_files(files: &[String]) -> (String, Option<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (sender, headers) = mpsc::channel();
    std::thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let mut head = BufReader::new(&client).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
            let header = head.find_map(|line| line.strip_prefix("authorization: ").map(str::to_owned));
            let _ = sender.send(header.unwrap_or_default());
            let _ = client.write_all(b"HTTP/1.1 403 Forbidden\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
        }
    });
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("with-newline"), format!("{SECRET}\n")).unwrap();
    std::fs::write(folder.path().join("bare"), SECRET).unwrap();
    let paths = files.iter().enumerate().map(|(index, text)| {
        let path = folder.path().join(format!("config{index}"));
        std::fs::write(&path, text.replace("ADDRESS", &address.to_string())).unwrap();
        path
    });
    let mut command = Command::new(binaries::zeroscale().unwrap());
    command.env_clear().env("KUBECONFIG", std::env::join_paths(paths).unwrap()).args(["status", "--kube"]);
    (String::from_utf8(command.output().unwrap().stderr).unwrap(), headers.try_recv().ok())
}

/// `user` has the lines of the user's entry.
fn kubeconfig(user: &str) -> String {
    let user = String::from_iter(user.lines().map(|line| format!("    {line}\n")));
    format!(
        "current-context: c\ncontexts:\n- name: c\n  context: {{cluster: c, user: 1, namespace: ''}}\n- name: new\n  context: {{}}\n\
         clusters:\n- name: c\n  cluster: {{server: 'http://ADDRESS', certificate-authority: '', tls-server-name: ''}}\n\
         users:\n- name: 1\n  user:\n{user}"
    )
}

#[test]
fn the_forms_that_kubectl_accepts_send_their_token() {
    let plain = kubeconfig(&format!("token: {SECRET}"));
    let fresh = "apiVersion: v1\nkind: Config\ncurrent-context: ''\nclusters: null\npreferences: {}\n".to_owned();
    for files in [
        vec![fresh, plain.clone()],
        vec![String::new(), format!("\u{feff}{}", plain.replace('\n', "\r\n"))],
        vec![kubeconfig("tokenFile: with-newline")],
        vec![kubeconfig("token: stale\ntokenFile: bare")],
        vec![kubeconfig("token: ''\ntokenFile: bare\nclient-key: ''\nexec: null")],
        vec![kubeconfig(&format!("token: old\ntoken: |\n  {SECRET}"))],
    ] {
        let (errors, header) = with_files(&files);
        assert_eq!(header, Some(format!("Bearer {SECRET}")), "{files:?}: {errors}");
    }
}

#[test]
fn no_error_shows_a_kubeconfigs_secret() {
    let exec = |script: &str| {
        format!("exec: {{command: /bin/sh, args: [-c, '{script}'], env: [{{name: KEY, value: {SECRET}}}]}}")
    };
    for (user, cause) in [
        (format!("\ttoken: {SECRET}\n  a: b"), "invalid YAML"),
        (format!("token: *{SECRET}"), "invalid YAML"),
        (format!("token: \"{SECRET}"), "invalid YAML"),
        (format!("as-groups: {SECRET}"), "users[0].user.as-groups"),
        (format!("token: \"{SECRET}\\nmore\""), "token: it has a line break"),
        (exec("echo $KEY; exit 3"), "the exec plugin failed"),
        (exec("echo [$KEY"), "not an ExecCredential"),
    ] {
        let (errors, header) = with_files(&[kubeconfig(&user)]);
        assert!(errors.contains(cause) && !errors.contains(SECRET) && header.is_none(), "{user}: {errors}");
    }
}
