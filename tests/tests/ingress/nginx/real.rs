//! A real nginx that serves the model's servers and locations.

use super::model::{self, Location, Servers};
use std::net::SocketAddr;
use std::process::Command;
use tempfile::TempDir;
use tests::support::*;

pub(super) struct Nginx {
    pub(super) process: Process,
    _folder: TempDir,
}

impl Nginx {
    /// Serves each set at its address. `apps` has the backend of each Ingress. `None` if nginx is not installed.
    pub(super) async fn start(sets: &[(SocketAddr, Servers)], apps: &[SocketAddr]) -> Option<Nginx> {
        let mut servers = String::new();
        for (address, set) in sets {
            servers.extend(set.0.iter().map(|(host, locations)| server(*address, host, locations, apps)));
        }
        Nginx::with_servers(&servers, &Vec::from_iter(sets.iter().map(|(address, _)| *address))).await
    }

    pub(super) async fn with_servers(servers: &str, addresses: &[SocketAddr]) -> Option<Nginx> {
        let program =
            ["nginx", "/usr/sbin/nginx"].into_iter().find(|it| Command::new(it).arg("-v").output().is_ok())?;
        let folder = tempfile::tempdir().unwrap();
        let temporary =
            ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|name| format!("{name}_temp_path temporary;"));
        let http =
            temporary.join("\n") + "access_log off;\nserver { listen unix:missing.sock; return 404; }\n" + servers;
        let config = format!(
            "daemon off; master_process off; pid nginx.pid; events {{ worker_connections 4096; }} http {{ {http} }}"
        );
        std::fs::write(folder.path().join("nginx.conf"), config).unwrap();
        let mut command = Command::new(program);
        command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(folder.path()).current_dir(&folder);
        let process = Process::spawn(&mut command);
        let listens = async || addresses.iter().all(|address| std::net::TcpStream::connect(address).is_ok());
        wait_for("nginx listens", listens).await.unwrap_or_else(|_| panic!("{:#?}", process.lines()));
        Some(Nginx { process, _folder: folder })
    }
}

fn server(address: SocketAddr, host: &str, locations: &[Location], apps: &[SocketAddr]) -> String {
    let names = match host.strip_prefix("*.") {
        _ if host.is_empty() => " default_server".to_owned(),
        Some(domain) => format!(r"; server_name ~^[\w-]+\.{domain}$"),
        None => format!("; server_name {host}"),
    };
    let mut text = format!("server {{ listen {address}{names};\n");
    for Location { path, is_exact, auth, backend, .. } in locations {
        let head = match (model::is_regex(locations), is_exact) {
            (true, _) => format!(r#"~* "^{path}""#),
            (false, true) => format!(r#"= "{path}""#),
            (false, false) => format!(r#""{path}""#),
        };
        let auth = auth.map(|index| format!("auth_basic i{index}; auth_basic_user_file users;")).unwrap_or_default();
        let backend = backend.map_or("unix:missing.sock".to_owned(), |index| apps[index].to_string());
        text += &format!("location {head} {{ {auth} proxy_pass http://{backend}; }}\n");
    }
    text + "}\n"
}
