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
