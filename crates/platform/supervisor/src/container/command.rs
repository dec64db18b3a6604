//! Recognises a command line that runs a container.

use crate::inspect::{self, Tree};
use std::ffi::OsString;
use std::path::Path;

const CLIENTS: [&str; 4] = ["docker", "podman", "podman-remote", "nerdctl"];
/// Programs that run the rest of their command line.
const PREFIXES: [&str; 3] = ["sudo", "doas", "env"];
/// The clients' global flags that take no value.
const SWITCHES: [&str; 9] =
    ["-D", "--debug", "--tls", "--tlsverify", "-r", "--remote", "--syslog", "--noout", "--transient-store"];

/// The parts of `docker [FLAGS] [container] run …`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RunCommand {
    /// The program with its global flags, to which another subcommand can be added.
    pub(super) client: Vec<OsString>,
    /// The index of the first word after `run`.
    pub(super) options_at: usize,
}

impl RunCommand {
    pub(crate) fn parse(words: &[OsString]) -> Option<RunCommand> {
        let searched = if is_one_of(words.first()?, &PREFIXES) { words.len() } else { 1 };
        let mut next = 1 + words[..searched].iter().position(|word| is_one_of(word, &CLIENTS))?;
        while let Some(flag) = words.get(next)?.to_str().filter(|word| word.starts_with('-')) {
            let has_value = flag.contains('=') || !flag.starts_with("--") && flag.len() > 2;
            next += if has_value || SWITCHES.contains(&flag) { 1 } else { 2 };
        }
        let client = words[..next].to_vec();
        next += usize::from(words[next] == "container");
        (words.get(next)? == "run").then_some(RunCommand { client, options_at: next + 1 })
    }

    /// The first such command among these processes, with its PID.
    pub(super) fn find(tree: &Tree) -> Option<(u32, RunCommand)> {
        tree.pids.iter().find_map(|pid| Some((*pid, RunCommand::parse(&inspect::strings(*pid, "cmdline"))?)))
    }
}

/// Why a command such as `docker run` would lose the app's files, or publish the app past Zeroscale. `ports` are the
/// spellings of the pod's port.
pub fn run_command_hazard(words: &[OsString], ports: &[&str]) -> Option<String> {
    let options =
        Vec::from_iter(words[RunCommand::parse(words)?.options_at..].iter().map(|word| word.to_string_lossy()));
    // A value follows its flag as the next word, after `=`, or at once.
    let mappings = options
        .iter()
        .map(|word| word.trim_start_matches("--publish").trim_start_matches("-p").trim_start_matches('='));
    for mapping in mappings {
        let mut parts = mapping.rsplitn(3, ':');
        let inside = parts.next().unwrap_or_default();
        let outside = parts.next().unwrap_or_default();
        let is_open = matches!(parts.next(), None | Some("" | "0.0.0.0" | "[::]"));
        if is_open && ports.contains(&outside) {
            return Some(format!(
                "`-p {mapping}` publishes the container to other machines, past zeroscale and its guards; \
                 write `-p 127.0.0.1:{outside}:{inside}`"
            ));
        }
    }
    let is_disposable = options.iter().any(|word| word == "--rm" || word == "--rm=true");
    let advice = "each sleep removes the container with its files; add --rm, and keep the app's data in a volume";
    (!is_disposable).then(|| advice.to_owned())
}

fn is_one_of(program: &OsString, names: &[&str]) -> bool {
    Path::new(program).file_name().is_some_and(|name| names.iter().any(|known| name == *known))
}

/// Whether an engine listens for these processes: they have no TCP socket, and one of them is an engine's client.
pub(crate) fn delegates_its_port(tree: &Tree) -> bool {
    let is_client = |name: String| CLIENTS.iter().any(|client| name.starts_with(client));
    !tree.has_tcp_socket() && tree.pids.iter().map(|pid| inspect::name(*pid)).any(is_client)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_that_is_published_or_not_disposable_is_a_hazard() {
        let hazard = |options: &str| {
            let words = Vec::from_iter(format!("docker run {options} app").split(' ').map(OsString::from));
            run_command_hazard(&words, &["{port}", "8000"]).unwrap_or_default()
        };
        for open in ["-p {port}:80", "-itp {port}:80", "-p{port}:80", "--publish={port}:80", "-p 0.0.0.0:8000:80"] {
            assert!(hazard(&format!("--rm {open}")).contains("write `-p 127.0.0.1:"), "{open}");
        }
        for closed in ["-p 127.0.0.1:{port}:80", "-p [::1]:{port}:80", "-p 2222:22", "-e URL=http://a:{port}"] {
            assert_eq!(hazard(&format!("--rm {closed}")), "");
        }
        assert!(hazard("-p 127.0.0.1:{port}:80").contains("add --rm"));
    }

    fn parse(line: &str) -> Option<(String, String)> {
        let words: Vec<OsString> = line.split(' ').map(Into::into).collect();
        let RunCommand { client, options_at } = RunCommand::parse(&words)?;
        let text = |words: &[OsString]| words.join(" ".as_ref()).into_string().unwrap();
        Some((text(&client), text(&words[options_at..])))
    }

    #[test]
    fn run_is_found_behind_prefixes_and_global_flags() {
        for client in [
            "docker",
            "/usr/bin/podman",
            "sudo -n docker",
            "env DOCKER_HOST=unix:///a docker",
            "docker -H unix:///a --debug --log-level=warn",
            "docker -Hunix:///a",
            "docker --context run",
            "podman --remote",
        ] {
            for verb in ["run", "container run"] {
                let parts = parse(&format!("{client} {verb} --rm image run"));
                assert_eq!(parts, Some((client.to_owned(), "--rm image run".to_owned())));
            }
        }
    }

    #[test]
    fn other_commands_are_left_alone() {
        for line in [
            "docker",
            "docker -H",
            "docker container",
            "docker compose run web",
            "docker -D compose run web",
            "docker exec web run",
            "docker start -a run",
            "npm run docker run",
            "sudo npm run",
            "dockerize run",
        ] {
            assert_eq!(parse(line), None, "{line}");
        }
    }
}
