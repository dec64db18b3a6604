//! Every front end resolves the table of settings alike, and the manual shows that table.

use crate::cli::{Cli, Command};
use autoscaler::diagnostics::explain::changes::Changes;
use clap::Parser;
use model::service::ServiceSpec;
use model::settings::{self, ALL, Given, Kind, Platform, Setting};
use serde_json::{Value, json};
use snapshot_file::Source;

type Values = Vec<(&'static Setting, String)>;

/// A value for every setting, so that a new row is covered without a change here.
fn values(duration: &str, timeout: &str) -> Values {
    let value = |setting: &Setting| match (setting.name, setting.kind) {
        ("container-concurrency" | "max-scale", _) => "8",
        ("window", _) => "24s",
        ("response-start-timeout" | "idle-timeout" | "upgrade-timeout" | "quiet-after", _) => timeout,
        (_, Kind::Count | Kind::Number) => "3",
        (_, Kind::Percent) if setting.range.contains(&10.0) => "10",
        (_, Kind::Percent) => "150",
        (_, Kind::Duration) => duration,
        (_, Kind::Choice(words)) => words.iter().find(|word| **word != setting.default_text(Platform::Local)).unwrap(),
        (_, Kind::Text { .. }) => "int",
        (_, Kind::List { .. }) => "/warm",
    };
    // A limit excludes a learned capacity.
    let settings = ALL.iter().filter(|setting| ***setting != settings::LEARN_CAPACITY);
    settings.map(|setting| (*setting, value(setting).to_owned())).collect()
}

fn put(root: &mut Value, path: &str, text: &str) {
    *path.split('.').fold(root, |parent, key| &mut parent[key]) = text.parse().unwrap_or_else(|_| text.into());
}

fn flags(values: &Values) -> impl Iterator<Item = String> {
    values.iter().map(|(setting, text)| format!("--{}={text}", setting.name))
}

fn run(values: &Values) -> ServiceSpec {
    let line =
        ["zeroscale", "run"].map(String::from).into_iter().chain(flags(values)).chain(["--".into(), "true".into()]);
    let Command::Run(flags) = Cli::try_parse_from(line).unwrap().command else { unreachable!() };
    (*crate::settings::from_flags(&flags).unwrap().services[0].spec).clone()
}

/// The field of a Knative template that sets it.
fn template_field(setting: &Setting) -> &'static str {
    match setting.name {
        "container-concurrency" => "containerConcurrency",
        "timeout" => "timeoutSeconds",
        "response-start-timeout" => "responseStartTimeoutSeconds",
        "idle-timeout" => "idleTimeoutSeconds",
        "stop-timeout" => "terminationGracePeriodSeconds",
        _ => "",
    }
}

fn up(values: &Values) -> ServiceSpec {
    up_with(values, &Values::new())
}

/// `values` go into the template where it has a place for them, and `defaults` are flags.
fn up_with(values: &Values, defaults: &Values) -> ServiceSpec {
    let mut template = json!({"spec": {"containers": [{"command": ["true"]}]}});
    let mut rest = defaults.clone();
    for (setting, text) in values {
        match (setting.annotation, template_field(setting)) {
            ("", "") => rest.push((setting, text.clone())),
            ("", field) => template["spec"][field] = (setting.parse(text).unwrap().number() as u32).into(),
            (key, _) => template["metadata"]["annotations"][key] = text.as_str().into(),
        }
    }
    let api = "serving.knative.dev/v1";
    let name = json!({"name": "shop"});
    let file =
        written(&json!({"apiVersion": api, "kind": "Service", "metadata": name, "spec": {"template": template}}));
    let line = ["zeroscale", "up", file.path().to_str().unwrap()].map(String::from).into_iter().chain(flags(&rest));
    let Command::Up(flags) = Cli::try_parse_from(line).unwrap().command else { unreachable!() };
    flags.spec_of("shop")
}

fn written(content: &Value) -> tempfile::NamedTempFile {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("{content}\n...\n")).unwrap();
    file
}

fn snapshot_file(values: &Values) -> ServiceSpec {
    let mut revision = json!({"name": "default/shop"});
    values.iter().for_each(|(setting, text)| put(&mut revision, setting.file, text));
    let file = written(&json!({"revisions": [revision]}));
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let source = Source { path: file.path().into(), now: runtime::clock::now };
        let (mut snapshots, _) = snapshot_file::follow::follow(source, std::future::pending());
        assert_eq!(snapshots.health.wait_for(|health| health.good + health.bad > 0).await.unwrap().fault, None);
        (*snapshots.latest.borrow().revisions.values().next().unwrap().spec).clone()
    })
}

fn scaled_service(values: &Values) -> ServiceSpec {
    let mut spec = json!({"scaleTargetRef": {"name": "shop"}, "service": {"name": "shop"}});
    for (setting, text) in values {
        let text = if matches!(setting.kind, Kind::List { .. }) { json!([text]).to_string() } else { text.clone() };
        put(&mut spec, setting.resource, &text);
    }
    serde_json::from_value::<kube_api::resource::spec::Spec>(spec).unwrap().resolve().unwrap()
}

fn simulate(values: &Values) -> ServiceSpec {
    let mut scenario = json!({"duration": "1s", "load": {"constant": 1}});
    values.iter().for_each(|(setting, text)| put(&mut scenario, setting.name, text));
    (*simulator::Scenario::parse(&scenario.to_string()).unwrap().service).clone()
}

fn explain(values: &Values) -> ServiceSpec {
    let mut changes = Changes::default();
    for (setting, text) in values {
        changes.set(&format!("{}={text}", if **setting == settings::TARGET { "total" } else { setting.name })).unwrap();
    }
    changes.spec(&ServiceSpec::named("shop"))
}

#[test]
fn the_same_values_give_the_same_settings_in_every_front_end() {
    type FrontEnd = (&'static str, Platform, fn(&Setting) -> bool, fn(&Values) -> ServiceSpec);
    let front_ends: [FrontEnd; 7] = [
        ("run", Platform::Local, |it| !it.heading.is_empty(), run),
        ("up", Platform::Local, |it| !it.heading.is_empty() || !it.annotation.is_empty(), up),
        (
            "up's flags",
            Platform::Local,
            |it| !it.heading.is_empty() && !it.is_per_app,
            |values| up_with(&Values::new(), values),
        ),
        ("snapshot file", Platform::File, |it| !it.file.is_empty(), snapshot_file),
        ("ScaledService", Platform::Kubernetes, |it| !it.resource.is_empty(), scaled_service),
        ("simulate", Platform::Simulator, |it| it.decides, simulate),
        ("explain", Platform::File, |it| it.decides, explain),
    ];
    for (name, platform, takes, resolve) in front_ends {
        // Knative's validation, which `up` applies to annotations, stops at an hour.
        let long = if name == "up" { "1h" } else { "48h" };
        let learning = vec![(&settings::LEARN_CAPACITY, "true".to_owned()), (&settings::MAX_SCALE, "8".to_owned())];
        for mut values in [Values::new(), learning, values("7s", "9s"), values(long, "0s")] {
            // A minimum and a doze exclude each other.
            let left_out = if values.iter().any(|(_, text)| text == long) { "min-scale" } else { "doze" };
            values.retain(|(setting, _)| takes(setting) && !setting.name.starts_with(left_out));
            let mut given = Given::default();
            // These two read a Knative Service.
            if name.starts_with("up") {
                given.set(&settings::MAX_SCALE, 10);
            }
            values.iter().for_each(|(setting, text)| given.read(setting, text));
            let (expected, problems) = given.resolve("shop", platform);
            let actual = resolve(&values);
            assert_eq!(problems, []);
            // As in Knative, the initial scale under `up` does not follow the minimum.
            let has_initial = values.iter().any(|(setting, _)| **setting == settings::INITIAL_SCALE);
            let differs = |it: &Setting| name.starts_with("up") && *it == settings::INITIAL_SCALE && !has_initial;
            for setting in ALL.iter().filter(|setting| !differs(setting)) {
                let actual = setting.of(&actual);
                let expected = setting.of(&expected);
                let is_close = setting.kind.is_numeric() && (actual.number() - expected.number()).abs() < 1e-9;
                assert!(is_close || actual == expected, "{name}: {} is {actual:?}, not {expected:?}", setting.name);
            }
        }
    }
}

#[test]
fn a_service_overrides_the_flags_of_up_also_where_they_contradict_it() {
    let parse = |text: &str| -> Values {
        let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (*ALL.iter().find(|it| it.name == name).unwrap(), value.to_owned())).collect()
    };
    for (flags, own, expected) in [
        ("max-scale=1 window=20s timeout=1h", "window=30s", "max-scale=1 window=30s upgrade-timeout=1h"),
        ("container-concurrency=4", "container-concurrency=0", "container-concurrency=0 target=100"),
        ("min-scale=3 activation-scale=3", "max-scale=1", "min-scale=1 activation-scale=1"),
        ("max-scale=1", "min-scale=3", "max-scale=3"),
        ("target=50", "container-concurrency=2", "target=2"),
        ("target=50", "metric=rps", "target=200"),
        ("min-scale=1", "doze=1h", "min-scale=0 doze=1h"),
        ("doze=1h", "min-scale=1", "min-scale=1 doze=0s"),
        ("quiet-after=1m", "target-burst-capacity=0", "target-burst-capacity=-1"),
    ] {
        let spec = up_with(&parse(own), &parse(flags));
        for (setting, text) in parse(expected) {
            assert_eq!(setting.of(&spec), setting.parse(&text).unwrap(), "{} of {flags} with {own}", setting.name);
        }
    }
}

/// Knative's own resolver is the reference for what its annotations mean.
#[test]
fn up_reads_knatives_annotations_as_knative_does() {
    use knative::annotations::{Reachability, RequestedScaling, resolve};
    let spellings: [(&Setting, &[&str]); 11] = [
        (&settings::METRIC, &["rps", "concurrency"]),
        (&settings::TARGET, &["7", "+7.5", "1e2", "0x1p3"]),
        (&settings::UTILIZATION, &["1", "33.3", "1e2"]),
        (&settings::MIN_SCALE, &["0", "+1", "02"]),
        (&settings::MAX_SCALE, &["0", "+3", "40"]),
        (&settings::INITIAL_SCALE, &["0", "2"]),
        (&settings::WINDOW, &["6s", "+1m30s", ".5h"]),
        (&settings::PANIC_THRESHOLD, &["110", "1e3"]),
        (&settings::BURST_CAPACITY, &["-1", "0", "5.5"]),
        (&settings::RETENTION, &["0", "1.5s", "1h"]),
        (&settings::START_TIMEOUT, &["1500ms", "+2h"]),
    ];
    let config = knative::config::AutoscalerConfig {
        allow_zero_initial_scale: true,
        initial_scale: 0,
        max_scale: 10,
        ..Default::default()
    };
    for seed in 0..200 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut values = Values::new();
        for (setting, texts) in spellings {
            if random.bool() {
                values.push((setting, texts[random.usize(..texts.len())].to_owned()));
            }
        }
        let annotations = values.iter().map(|(setting, text)| (setting.annotation.to_owned(), text.clone())).collect();
        let requested = RequestedScaling {
            annotations: &annotations,
            container_concurrency: 0,
            reachability: Reachability::Reachable,
        };
        let knative = resolve(&requested, &config, std::time::Duration::from_secs(60), model::compat::Compat::Better);

        let ours = up(&values);
        let expected =
            ServiceSpec { scale: knative.scale, windows: knative.windows, bounds: knative.bounds, ..ours.clone() };
        assert_eq!(ours.windows, expected.windows, "{values:?}");
        for (setting, _) in spellings {
            let difference = setting.of(&ours).number() - setting.of(&expected).number();
            assert!(difference.abs() < 1e-9, "seed {seed}: {} of {annotations:?}", setting.name);
        }
    }
}

/// `UPDATE_GENERATED=1` rewrites the page's tables.
#[test]
fn the_manual_shows_the_table_of_settings() {
    let code = |prefix: &str, text: &str| if text.is_empty() { String::new() } else { format!("`{prefix}{text}`") };
    let mut tables = "| Setting | Meaning | Values | Default |\n| --- | --- | --- | --- |\n".to_owned();
    for setting in ALL {
        let usual = setting.default_text(Platform::Kubernetes);
        let mut default = String::new();
        let others = [
            (Platform::Local, setting.heading, "locally"),
            (Platform::File, setting.file, "in a snapshot file"),
            (Platform::Simulator, "-", "simulated"),
        ];
        for (platform, _, place) in
            others.into_iter().filter(|it| !it.1.is_empty() && setting.default_text(it.0) != usual)
        {
            default += &format!("; {} {place}", setting.default_text(platform));
        }
        tables += &format!("| `{}` | {} | {} | {usual}{default} |\n", setting.name, setting.help, setting.range_text());
    }
    tables += "\n| Flag of `run` and `up` | Snapshot file | ScaledService | Knative Service | `config-autoscaler` |\n";
    tables += "| --- | --- | --- | --- | --- |\n";
    for setting in ALL {
        let flag = match (setting.heading, setting.is_per_app) {
            ("", _) => format!("none (`{}`)", setting.name),
            (_, true) => code("--", setting.name) + " (only `run`)",
            (_, false) => code("--", setting.name),
        };
        let knative =
            code("", setting.annotation).replace("autoscaling.knative.dev", "…") + &code("", template_field(setting));
        let rest = [code("", setting.file), code("", setting.resource), knative, code("", setting.config)].join(" | ");
        tables += &format!("| {flag} | {rest} |\n");
    }
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/settings.md");
    let page = std::fs::read_to_string(path).unwrap();
    let [before, shown, after] = page.split("<!-- generated -->\n").collect::<Vec<_>>()[..] else { panic!("{path}") };
    let tables = format!("\n{tables}\n");
    if std::env::var_os("UPDATE_GENERATED").is_some() {
        return std::fs::write(path, [before, &tables, after].join("<!-- generated -->\n")).unwrap();
    }
    assert_eq!(shown, tables, "run: UPDATE_GENERATED=1 cargo test -p zeroscale the_manual");
}

#[test]
fn a_container_has_a_longer_start_timeout_unless_one_is_given() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("apps.yaml");
    for (flags, command, seconds) in
        [("", "docker run --rm image", 300), ("", "./server", 60), ("--start-timeout 7s", "docker run --rm image", 7)]
    {
        let parse = |line: String| Cli::parse_from(line.split_whitespace()).command;
        let Command::Run(run) = parse(format!("zeroscale run {flags} -- {command}")) else { unreachable!() };
        let of_run = crate::settings::from_flags(&run).unwrap().services[0].spec.bounds.progress_deadline;
        assert_eq!(of_run.as_secs(), seconds, "run {flags} {command}");

        std::fs::write(&file, json!({"apps": {"web": {"command": command}}}).to_string()).unwrap();
        let Command::Up(up) = parse(format!("zeroscale up {flags} {}", file.display())) else { unreachable!() };
        assert_eq!(up.spec_of("web").bounds.progress_deadline.as_secs(), seconds, "up {flags} {command}");
    }
}
