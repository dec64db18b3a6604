//! The four programs share their words, and a setting acts or draws a warning.

use runtime::config::unused::names_in;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use tests::support::{Process, binaries, shell};

struct Program {
    /// The program's name, and its subcommand.
    name: &'static str,
    /// The least that it needs to start, on free ports.
    flags: &'static str,
    /// A line that comes after all warnings about settings.
    started: &'static str,
}

const PROGRAMS: [Program; 5] = [
    Program { name: "queue-proxy", flags: "--app-port 9 --listen 0", started: "Forwarding requests" },
    Program { name: "activator", flags: "--snapshots none --listen 0 --metrics-listen 0", started: "invalid snapshot" },
    Program {
        name: "autoscaler",
        flags: "--snapshots none --orders orders --listen 0 --websocket-listen 0 --admin-listen 0",
        started: "invalid snapshot",
    },
    Program { name: "zeroscale run", flags: "--listen 0 -- true", started: "listening on" },
    Program { name: "zeroscale up", flags: "--listen 0 apps.yaml", started: "listening on" },
];

impl Program {
    fn command(&self) -> Command {
        let mut words = self.name.split(' ');
        let mut command = Command::new(binaries::zeroscale().unwrap().with_file_name(words.next().unwrap()));
        command.env_clear().env("PATH", "/usr/bin:/bin").args(words);
        command
    }

    fn help(&self, flag: &str) -> String {
        String::from_utf8(self.command().arg(flag).output().unwrap().stdout).unwrap()
    }

    fn start(&self, folder: &Path, flags: &[String], variables: &[(String, &str)]) -> Process {
        std::fs::write(folder.join("apps.yaml"), "apps: {web: {command: sleep $PORT}}").unwrap();
        let mut command = self.command();
        command.current_dir(folder).envs([("HOME", folder), ("XDG_RUNTIME_DIR", folder)]).env("PROFILING_PORT", "0");
        Process::spawn(command.args(flags).args(self.flags.split(' ')).envs(variables.iter().cloned()))
    }

    /// Returns the whole log of a start and a clean exit.
    async fn log(&self, variables: &[(String, &str)]) -> String {
        let folder = tempfile::tempdir().unwrap();
        let process = self.start(folder.path(), &[], variables);
        process.logged(self.started).await;
        process.terminate();
        assert_eq!(process.exit_code().await, 0, "{:?}", process.lines());
        process.lines().join("\n")
    }
}

/// Doubles one letter.
fn misspell(name: &str, random: &mut fastrand::Rng) -> String {
    let (index, letter) = random.choice(Vec::from_iter(name.match_indices(char::is_alphabetic))).unwrap();
    [&name[..index], letter, &name[index..]].concat()
}

#[tokio::test]
async fn each_documented_setting_draws_a_message_when_it_is_misspelled() {
    let mut random = fastrand::Rng::with_seed(1);
    for program in PROGRAMS {
        let help = program.help("--help");
        // `DOCKER_HOST` is a setting of Docker's.
        let names = names_in(&help).into_iter().filter(|name| name.len() > 2 && *name != "DOCKER_HOST");
        let (flags, variables): (BTreeSet<_>, BTreeSet<_>) = names.partition(|name| name.starts_with("--"));
        assert!(flags.len() >= 10 && variables.len() >= 10, "{help}");

        let wrong = Vec::from_iter(variables.iter().map(|name| (misspell(name, &mut random), "1")));
        let log = program.log(&wrong).await;
        for ((wrong, _), right) in wrong.iter().zip(variables) {
            let warning = format!("{wrong} has no effect in this program; did you mean {right}?");
            assert!(log.contains(&warning), "{}: {warning}\n{log}", program.name);
        }
        for flag in flags {
            let wrong = [misspell(flag, &mut random)];
            let folder = tempfile::tempdir().unwrap();
            let process = program.start(folder.path(), &wrong, &[]);
            process.logged(&wrong[0]).await;
            assert_ne!(process.exit_code().await, 0, "{} {wrong:?}", program.name);
        }
    }
}

#[tokio::test]
async fn the_shared_variables_act_without_a_warning_and_each_short_help_fits_a_screen() {
    for program in PROGRAMS {
        let help = program.help("-h");
        assert!(help.lines().count() <= 24 && help.lines().all(|line| line.len() <= 80), "{help}");
        for format in ["text", "json"] {
            let variables = [("LOG_FORMAT", format), ("LOG_LEVEL", "debug"), ("METRICS_LISTEN", "0"), ("LISTEN", "0")];
            let log = program.log(&variables.map(|(name, value)| (format!("ZEROSCALE_{name}"), value))).await;
            assert!(!log.contains("no effect") && !log.contains("open to the network"), "{log}");
            assert_eq!(log.lines().any(|line| line.starts_with('{')), format == "json", "{log}");
        }
    }
}

#[tokio::test]
async fn a_setting_that_does_not_apply_draws_a_warning_and_the_program_starts() {
    for (name, variable, value) in [
        ("queue-proxy", "ZEROSCALE_QUEUE_DEPTH", "5"),
        ("queue-proxy", "ZEROSCALE_CERT_DIR", "none"),
        ("queue-proxy", "ZEROSCALE_AUTOSCALER", "ws://localhost:8080"),
        ("queue-proxy", "METRICS_PROMETHEUS_PORT", "9464"),
        ("queue-proxy", "QUEUE_PROXY_TLS_MIN_VERSION", "1.2"),
        ("queue-proxy", "SERVING_LOGGING_LEVEL", "loud"),
        ("queue-proxy", "SERVING_LOGGING_CONFIG", r#"{"levle": "debug"}"#),
        ("queue-proxy", "SERVING_READINESS_PROBE", r#"{"httpGet": {"pth": "/"}}"#),
        ("queue-proxy", "OTEL_EXPORTER_OTLP_ENDPONT", "http://localhost:4318"),
        ("activator", "OTEL_TRACE_SAMPLER", "always_off"),
        ("activator", "ZEROSCALE_HTTPS_PORT", "8443"),
        ("activator", "ZEROSCALE_TOKEN_FILE", "token"),
        ("autoscaler", "ZEROSCALE_BUCKETS", "2"),
        ("autoscaler", "OBSERVABILITY_CONFIG", "{}"),
        ("zeroscale run", "ZEROSCALE_PROXY_PROTOCOL_FROM", "10.0.0.0/8"),
        ("zeroscale up", "ZEROSCALE_SLEEP_AFTER", "5m"),
    ] {
        let program = PROGRAMS.iter().find(|program| program.name == name).unwrap();
        let log = program.log(&[(variable.to_owned(), value)]).await;
        assert!(log.lines().any(|line| line.contains(variable) && line.contains("has no effect")), "{variable}: {log}");
    }
}

#[tokio::test]
async fn an_invalid_setting_ends_the_program_with_a_message() {
    const INVALID: &str = "127.0.0.1:80:x";
    for program in PROGRAMS {
        let help = program.help("--help");
        let documented = names_in(&help);
        let refuses = async |flags: &[String], variables: &[(String, &str)]| {
            let folder = tempfile::tempdir().unwrap();
            let process = program.start(folder.path(), flags, variables);
            process.logged(INVALID).await;
            assert_ne!(process.exit_code().await, 0, "{} {flags:?} {variables:?}", program.name);
        };
        for name in ["bind", "ingress-bind", "metrics-listen", "access-log", "log-level", "log-format", "platform"] {
            let flag = format!("--{name}");
            // The last flag applies, and it overrides its variable.
            if program.flags.replace("--snapshots", "--platform").contains(&flag) {
                continue;
            }
            if help.lines().any(|line| line.split_whitespace().next() == Some(&flag)) {
                refuses(&[format!("{flag}={INVALID}")], &[]).await;
            }
            let variable = format!("ZEROSCALE_{}", name.replace('-', "_").to_uppercase());
            if documented.iter().any(|known| *known == variable) {
                refuses(&[], &[(variable, INVALID)]).await;
            }
        }
    }
}

/// Runs a script in a network of its own, beside an app on port 9000 and a snapshot file with a route on port 7000.
fn assert_prints(script: &str, expected: &[&str]) {
    const SETUP: &str = r#"cd "$TMPDIR"
        logged() { until grep -s "$@"; do sleep 0.1; done; }
        get() { curl -fsS --retry 100 --retry-delay 1 --retry-connrefused "$@"; }
        python3 -m http.server --bind 127.0.0.1 9000 & get localhost:9000 >/dev/null
        echo '{"revisions": [{"name": "default/shop", "fallback": true, "pods": [{"name": "p1", "address": "localhost:8012"}]}],
            "ingress": {"listeners": [{"port": 7000}]}}' >w.json
    "#;
    if !shell::is_available() {
        return tests::skip("needs curl, python3, ip and permission to create namespaces");
    }
    shell::assert_prints(&format!("{SETUP}{script}"), expected);
}

#[test]
fn a_miswired_sidecar_is_named_and_a_request_can_be_followed() {
    let script = "
        autoscaler --snapshots w.json --orders o --listen 8081 --scrape-port 0 --metrics-listen 9464 2>scaler.log &
        activator --snapshots w.json --metrics-listen 9465 --access-log --log-level debug --log-format text &>front.log &
        get localhost:8010/w.json?secret >/dev/null &
        logged -q 'waits for' front.log
        queue-proxy --app-port 9000 --autoscaler 8081 --metrics-listen 9466 --access-log >pod.log &
        logged -q 'has ended' front.log && grep -w request=1 front.log
        logged '\"path\"' front.log && logged path pod.log | python3 -m json.tool
        logged 'does not list' scaler.log
        zeroscale why shop --admin 9090
        get localhost:{9464,9465,9466}/metrics";
    let steps = ["received", "default/shop", "waits for", "pod=p1", "status=200"];
    let logs = [r#""path":"/w.json""#, r#""path": "/w.json""#, "default/app", "no stats come from p1"];
    let metrics = ["zeroscale_file_good 1", "http_server_request_duration_seconds", "kn_serving_invocation_duration"];
    assert_prints(script, &[&steps[..], &logs, &metrics].concat());
}

#[test]
fn only_the_routes_are_public_and_any_other_public_port_draws_a_warning() {
    let script = r#"
        autoscaler --snapshots w.json --orders o &
        OBSERVABILITY_CONFIG='{"metrics": {"protocol": "prometheus", "endpoint": ":9465"}}' \
            activator --snapshots w.json --ingress-bind 0.0.0.0 &
        get localhost:9090/healthz localhost:9465/readyz
        echo "public: $(ss -Hltn | awk '$4 !~ /^127/ { print $4 }')."
        activator --snapshots none --listen :7010 2>front.log &
        PROFILING_PORT=0 autoscaler --snapshots none --orders p --listen :7081 --{websocket,admin}-listen=0 2>scaler.log &
        queue-proxy --app-port 9000 --metrics-listen :7091 2>pod.log &
        for log in front scaler pod; do logged 'open to the network' $log.log; done"#;
    assert_prints(script, &["public: 0.0.0.0:7000.", ":7010 is open", ":7081 is open", ":7091 is open"]);
}

#[test]
fn run_exports_latency_spans_and_an_access_log() {
    let script = r#"
        OBSERVABILITY_CONFIG='{"tracing": {"protocol": "stdout"}}' zeroscale run --access-log --metrics-listen 9464 \
            -- python3 -m http.server --bind 127.0.0.1 {port} >out &
        get localhost:8080/w.json >/dev/null
        logged duration_ms out && logged activator_proxy out
        get localhost:9464/metrics"#;
    assert_prints(script, &[r#""path":"/w.json""#, "activator_proxy", "http_server_request_duration_seconds_count"]);
}

#[test]
fn check_judges_snapshot_files_and_scaled_services_and_names_what_it_skips() {
    let scaled = |more: &str| {
        format!(
            "apiVersion: zeroscale.dev/v1alpha1\nkind: ScaledService\nmetadata: {{name: web}}\n\
             spec: {{scaleTargetRef: {{name: web}}, service: {{name: web}}, {more}}}\n---\nkind: Job\nmetadata: {{name: once}}"
        )
    };
    for (text, code, message) in [
        (&*scaled(""), 0, "Skipped: Job once"),
        (&scaled("scaling: {window: banana}"), 1, "window"),
        (&scaled("").replace("v1alpha1", "v1"), 1, "apiVersion: must be"),
        (&scaled("minScael: 1"), 1, "spec.minScael: unknown field"),
        ("apps: {web: {command: sleep $PORT, start-timeout: 10m}}", 0, "exceeds wait-limit"),
        ("revisions: [{name: default/a}]\n...", 0, "a valid snapshot file"),
        ("revisions: [{name: default/a}]", 1, "its last line"),
        ("revisions: [{name: default/a, pdos: []}]\n...", 1, "pdos"),
        ("ingress: {routes: [{name: r, rules: [{backends: [{upstream: u}]}]}]}\n...", 1, "there is no upstream u"),
    ] {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        let output = Command::new(binaries::zeroscale().unwrap()).arg("check").arg(file.path()).output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(code) && printed.contains(message), "{text}: {printed}");
    }
}
