//! `zeroscale simulate`, run as a user runs it.

use extended::simulation::loads::{self, Load, Second, Setting};
use model::compat::Compat;
use serde_json::Value;
use std::fs;
use std::process::{Command, Output};
use tempfile::TempDir;
use tests::support::binaries;

const SCENARIO: &str = "duration: 10m\ncontainer-concurrency: 10\nrequest-duration: 500ms\nnodes: {cpu: 4}\n\
    load:\n  unit: rps\n  steps: {0s: 0, 1m: 20, 2m: 50.5, 3m: 0}\n";

/// A working directory with `s.yaml`.
struct Folder(TempDir);

impl Folder {
    fn new() -> Folder {
        let folder = Folder(tempfile::tempdir().unwrap());
        folder.write("s.yaml", SCENARIO);
        folder
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.0.path().join(name), content).unwrap();
    }

    fn run(&self, arguments: &str) -> Output {
        let mut command = Command::new(binaries::zeroscale().unwrap());
        command.arg("simulate").args(arguments.split(' ')).current_dir(&self.0).output().unwrap()
    }

    fn runs(&self, arguments: &str) -> Vec<Value> {
        let output = self.run(&format!("{arguments} --json"));
        assert!(output.status.success(), "{output:?}");
        serde_json::from_slice::<Value>(&output.stdout).unwrap()["runs"].as_array().unwrap().clone()
    }
}

#[test]
fn the_same_input_gives_the_same_bytes() {
    let folder = Folder::new();
    let [first, second] = [(); 2].map(|()| {
        let output =
            folder.run("s.yaml --set arrivals=poisson --sweep policy=zeroscale,knative,hpa --events --html r.html");
        (output, fs::read(folder.0.path().join("r.html")).unwrap())
    });
    assert!(first == second);
    let text = String::from_utf8(first.0.stdout).unwrap();
    assert!(
        ["pod-seconds", "node-seconds", "cold starts", "mean wait"].iter().all(|name| text.contains(name)),
        "{text}"
    );
}

#[test]
fn each_request_of_a_trace_keeps_its_own_duration() {
    let folder = Folder::new();
    let longest_wait = |rows: &str, more: &str| {
        folder.write("t.csv", format!("time,path,duration_ms\n{rows}2026-05-04T09:31:00Z,/,10\n"));
        let flags = "--set policy=fixed --set replicas=1 --set container-concurrency=1";
        folder.runs(&format!("--trace t.csv {flags}{more}"))[0]["wait_max_seconds"].as_f64().unwrap()
    };
    let long_first = "2026-05-04T09:30:00.6Z,/,10\n2026-05-04T09:30:00.2Z,/,30000\n";
    let long_last = "2026-05-04T09:30:00.6Z,/,30000\n2026-05-04T09:30:00.2Z,/,10\n";
    // The two requests arrive 11 steps of 50 ms apart.
    assert_eq!(longest_wait(long_first, ""), 29.45);
    assert_eq!(longest_wait(long_last, ""), 0.0);
    assert_eq!(longest_wait(long_last, " --set request-duration=2s"), 1.45);
}

#[test]
fn sweeps_run_every_combination() {
    let runs = Folder::new().runs("s.yaml --sweep min-scale=0,1 --sweep load.scale=1,2");
    let figures: Vec<_> =
        runs.iter().map(|run| format!("{} {} {}", run["label"], run["cold_starts"], run["requests"])).collect();
    let expected = [
        r#""min-scale=0 load.scale=1" 1 4230.0"#,
        r#""min-scale=0 load.scale=2" 1 8460.0"#,
        r#""min-scale=1 load.scale=1" 0 4230.0"#,
        r#""min-scale=1 load.scale=2" 0 8460.0"#,
    ];
    assert_eq!(figures, expected);
    assert!(runs[0]["pod_seconds"].as_f64() < runs[2]["pod_seconds"].as_f64());
}

#[test]
fn a_doze_trades_cold_starts_for_cheap_pod_seconds() {
    let folder = Folder::new();
    folder.write("gaps.yaml", "{duration: 1000s, doze-cost: 20%, load: {steps: {0s: 1, 10s: 0, 300s: 1, 310s: 0}}}");
    let runs = folder.runs("gaps.yaml --sweep doze=0s,5m");
    let figure = |run: usize, key: &str| runs[run][key].as_f64().unwrap();
    assert_eq!((figure(0, "cold_starts"), figure(1, "cold_starts"), figure(0, "dozing_pod_seconds")), (2.0, 1.0, 0.0));
    // The rest of the first gap, and then the whole five minutes.
    assert!((520.0..540.0).contains(&figure(1, "dozing_pod_seconds")), "{}", runs[1]);
    let saved = figure(1, "pod_seconds") - figure(1, "priced_pod_seconds");
    assert!((saved - 0.8 * figure(1, "dozing_pod_seconds")).abs() < 0.01, "{}", runs[1]);
}

#[test]
fn a_service_or_a_scaled_service_gives_the_settings() {
    let folder = Folder::new();
    folder.write("load.csv", "time,concurrency\n0,30\n60,0\n600,0\n");
    let scenario = "{container-concurrency: 10, max-scale: 3, window: 30s, doze: 2m, grace: 0s}";
    let service = "{apiVersion: v1, kind: Service}\n---\napiVersion: serving.knative.dev/v1\nkind: Service\n\
        metadata: {name: shop, annotations: {zeroscale.dev/doze: 2m, zeroscale.dev/triggers: x}}\n\
        spec:\n template:\n  spec: {containerConcurrency: 10}\n  \
        metadata: {annotations: {autoscaling.knative.dev/maxScale: '3', autoscaling.knative.dev/window: 30s}}\n";
    let scaled = "{kind: ScaledService, metadata: {name: blog}, spec: {containerConcurrency: 10, triggers: [x],\n \
        scaling: {maxScale: 3, window: 30s, grace: 0s, doze: {for: 2m}}}}";
    folder.write("both.yaml", format!("{service}---\n{scaled}"));
    folder.write("plain.yaml", scenario);
    let [plain, shop, blog] = ["plain.yaml", "both.yaml --service shop", "both.yaml --service blog"].map(|arguments| {
        let mut run = folder.runs(&format!("{arguments} --trace load.csv")).remove(0);
        run["settings"].take();
        run
    });
    assert!(plain == shop && plain == blog && plain["peak_pods"] == 3, "{plain}\n{shop}\n{blog}");
    let notes =
        |arguments| String::from_utf8(folder.run(&format!("both.yaml --trace load.csv{arguments}")).stderr).unwrap();
    assert!(notes("").contains("choose a service with --service: `shop`, `blog`"));
    assert!(notes(" --service blog").contains("spec.triggers: is not simulated"));
}

#[test]
fn an_app_has_the_settings_that_up_gives_it() {
    let folder = Folder::new();
    folder.write("load.csv", "time,rps\n0,300\n60,0\n600,0\n");
    let load = "--trace load.csv --set request-duration=1s --set cpu-per-request=10ms";
    for (keys, scenario) in [
        ("", "max-scale: 1"),
        ("min-scale: 2", "min-scale: 2, max-scale: 10"),
        ("app-port: 9000, container-concurrency: 200", "max-scale: 1, container-concurrency: 200"),
        (
            "<<: *small, sleep-after: 2m, doze: 1m",
            "max-scale: 3, container-concurrency: 150, sleep-after: 2m, doze: 1m",
        ),
        ("max-scale: 9, metric: rps, target: 80, window: 20s", "max-scale: 9, metric: rps, target: 80, window: 20s"),
        ("max-scale: 9, target-utilization-percentage: 50%", "max-scale: 9, target-utilization-percentage: 50"),
        ("max-scale: 9, metric: cpu, target: 400m, cpu-request: 500m", "max-scale: 9, metric: cpu, cpu-request: 500m"),
    ] {
        let small = "x-small: &small {max-scale: 3, container-concurrency: 150}";
        folder.write("apps.yaml", format!("{small}\napps: {{shop: {{command: ./shop, {keys}}}}}\n"));
        folder.write("plain.yaml", format!("{{{scenario}}}"));
        let [app, plain] = ["apps.yaml", "plain.yaml"].map(|file| {
            let mut run = folder.runs(&format!("{file} {load}")).remove(0);
            run["settings"].take();
            run
        });
        assert_eq!(app, plain, "{keys}");
    }
}

#[test]
fn an_app_is_chosen_by_name_and_its_mistakes_and_unmodelled_keys_are_named() {
    let folder = Folder::new();
    folder.write("load.csv", "time,rps\n0,1\n60,0\n");
    fs::create_dir(folder.0.path().join("apps")).unwrap();
    let apps = "apps:\n  shop: {command: ./shop, quiet-after: 1m, needs: [db]}\n  db: {command: ./db, worker: true}\n  \
        typo: {command: ./typo, max-scal: 3}\n  heavy: {command: ./heavy, max-scale: 2, metric: memory, target: 100}\n";
    folder.write("apps/all.yaml", apps);
    folder.write("stray.yaml", "apps: {shop: {command: ./shop}}\nduration: 1h\n");
    for (arguments, code, message) in [
        ("apps/all.yaml", 1, "choose a service with --service: `db`, `heavy`, `shop`, `typo`"),
        ("apps/all.yaml --service blog", 1, "choose a service with --service"),
        ("apps/all.yaml --service shop", 0, "all.yaml:2: apps.shop: `quiet-after` is not simulated"),
        ("apps --service shop", 0, "`needs` is not simulated"),
        ("apps --service typo", 1, "all.yaml:4: apps.typo.max-scal: unknown field"),
        ("apps --service heavy", 1, "it scales on memory, which is not simulated"),
        ("stray.yaml", 1, "stray.yaml:2: duration: unknown field"),
    ] {
        let output = folder.run(&format!("{arguments} --trace load.csv"));
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(code) && error.contains(message), "{arguments}: {error}");
    }
}

#[test]
fn the_runs_of_a_sweep_share_one_baseline_so_the_cheapest_saves_most() {
    let folder = Folder::new();
    for sweep in ["container-concurrency=40,5,10", "max-scale=1,9,2", "target=10,4", "load.scale=1,2"] {
        let arguments = format!("s.yaml --sweep {sweep}");
        let runs = folder.runs(&arguments);
        let pods = runs[0]["always_on_pods"].as_f64().unwrap();
        for run in &runs {
            let saved = 1.0 - run["pod_seconds"].as_f64().unwrap() / (pods * 600.0);
            assert!((run["saved_share"].as_f64().unwrap() - saved).abs() < 1e-5, "{sweep}: {run}");
            assert_eq!(run["always_on_pods"], pods as u64, "{sweep}");
        }
        let text = String::from_utf8(folder.run(&arguments).stdout).unwrap();
        assert!(text.contains(&format!("Saved is against {pods} pods always on")), "{text}");
    }
}

/// A page's 500 quick requests, and its WebSocket, which is the last line of the log.
#[test]
fn a_tab_that_stays_open_in_the_log_saves_nothing() {
    let folder = Folder::new();
    let line = |time: &str, rest: &str| format!("{{\"time\":\"2026-05-04T{time}.000Z\",\"method\":\"GET\",{rest}}}\n");
    let activator = (r#""duration_ms":5"#, line("09:00:01", r#""status":101,"duration_ms":7200000"#));
    let sidecar = (r#""duration_seconds":0.005"#, line("11:00:01", r#""status":101,"duration_seconds":7200"#));
    for (quick, socket) in [activator, sidecar] {
        folder.write("access.log", line("09:00:00", quick).repeat(500) + &socket);
        let run = folder.runs("--trace access.log --set sleep-after=1m").remove(0);
        assert!(run["pod_seconds"].as_f64() > Some(7200.0) && run["always_on_pods"] == 1, "{run}");
        assert!(run["saved_share"].as_f64() < Some(0.01), "{run}");
    }
}

#[test]
fn knatives_annotations_mean_what_they_mean_to_up() {
    const HPA: &str = "class: hpa.autoscaling.knative.dev";
    let folder = Folder::new();
    folder.write("load.csv", "time,rps\n0,300\n60,0\n180,0\n");
    let load = "--trace load.csv --set request-duration=1s --set cpu-per-request=10ms";
    let write_service = |annotations: &str| {
        let annotations = annotations.split(", ").map(|pair| format!("autoscaling.knative.dev/{pair}"));
        let annotations = Vec::from_iter(annotations).join(", ");
        let template =
            format!("{{metadata: {{annotations: {{{annotations}}}}}, spec: {{containers: [{{command: [sleep]}}]}}}}");
        let head = "apiVersion: serving.knative.dev/v1\nkind: Service\nmetadata: {name: shop}";
        folder.write("service.yaml", format!("{head}\nspec: {{template: {template}}}\n"));
    };
    let is_valid_for_up = || {
        let mut check = Command::new(binaries::zeroscale().unwrap());
        check.args(["check", "--state-dir=state", "service.yaml"]).current_dir(folder.0.path());
        check.output().unwrap().status.success()
    };
    for (annotations, scenario) in [
        (format!("{HPA}, target: '70'"), "{metric: cpu, target: 70}"),
        (format!("{HPA}, target: '69.5'"), "{metric: cpu, target: 70}"),
        (HPA.to_owned(), "{metric: cpu}"),
        ("metric: cpu".to_owned(), "{metric: cpu}"),
        ("class: kpa.autoscaling.knative.dev, target: '0x1p6'".to_owned(), "{target: 64}"),
        ("maxScale: '9', max-scale: '+2', window: .5m".to_owned(), "{max-scale: 2, window: 30s}"),
    ] {
        write_service(&annotations);
        folder.write("plain.yaml", scenario);
        let [service, plain] = ["service.yaml", "plain.yaml"].map(|file| {
            let mut run = folder.runs(&format!("{file} {load}")).remove(0);
            run["settings"].take();
            run
        });
        assert!(is_valid_for_up() && service == plain, "{annotations}: {service}\n{plain}");
    }
    for (annotations, key) in [
        (format!("{HPA}, metric: rps"), "metric"),
        ("class: kpa.autoscaling.knative.dev, metric: cpu".to_owned(), "metric"),
        ("class: keda.example".to_owned(), "class"),
        ("window: '60'".to_owned(), "window"),
        ("targetUtilizationPercentage: 70%".to_owned(), "targetUtilizationPercentage"),
    ] {
        write_service(&annotations);
        let output = folder.run(&format!("service.yaml {load}"));
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(!is_valid_for_up() && !output.status.success(), "{annotations}");
        assert!(error.contains(&format!("autoscaling.knative.dev/{key}")), "{annotations}: {error}");
    }
}

#[test]
fn a_flag_that_sets_a_section_is_shown_one_of_its_keys() {
    let error = String::from_utf8(Folder::new().run("s.yaml --set load.steps={0s:1}").stderr).unwrap();
    assert!(error.contains("such as load.steps.0s=1"), "{error}");
}

#[test]
fn a_longer_idle_time_saves_less_and_makes_fewer_requests_wait() {
    let folder = Folder::new();
    let line = |minute| format!("::1 - - [04/May/2026:09:{minute:02}:00 +0000] \"GET / HTTP/1.1\" 200 5\n");
    folder.write("access.log", (0..60).step_by(5).map(line).collect::<String>());
    let runs = folder.runs("--trace access.log --sweep sleep-after=1m,10m");
    let figure = |run: usize, key: &str| runs[run][key].as_f64().unwrap();
    assert_eq!([figure(0, "requests"), figure(0, "always_on_pods"), figure(0, "waited_share")], [12.0, 1.0, 1.0]);
    assert!((figure(0, "saved_share") - 0.8).abs() < 0.02 && figure(1, "saved_share") < 0.001, "{runs:?}");
    assert!((figure(1, "waited_share") - 1.0 / 12.0).abs() < 1e-5, "{runs:?}");
}

#[test]
fn only_a_scenario_supplies_a_unit_that_the_trace_lacks() {
    let folder = Folder::new();
    folder.write("load.csv", "time,value\n0,2\n60,1\n");
    folder.write("own.yaml", "{metric: rps, load: {trace: load.csv}}");
    assert!(String::from_utf8(folder.run("--trace load.csv").stderr).unwrap().contains("give --unit"));
    for arguments in ["own.yaml", "s.yaml --trace load.csv", "--trace load.csv --unit rps"] {
        assert_eq!(folder.runs(arguments)[0]["requests"], 180.0, "{arguments}");
    }
}

#[test]
fn a_spreadsheets_export_gives_the_same_result_as_the_shape() {
    let folder = Folder::new();
    let row = |minute| format!("04.05.2026 09:0{minute};{}\r\n", ["0", "20", "50,5"].get(minute).unwrap_or(&"0"));
    folder.write("load.csv", format!("\u{feff}Shop;\r\nZeit;Last\r\n{}", (0..10).map(row).collect::<String>()));
    let [mut shape, mut trace] =
        ["s.yaml", "s.yaml --trace load.csv"].map(|arguments| folder.runs(arguments).remove(0));
    assert_ne!(shape["settings"].take(), trace["settings"].take());
    assert_eq!(shape, trace);
}

#[test]
fn a_recording_gives_its_requests_and_their_duration() {
    let folder = Folder::new();
    let seconds = (0..200).map(|second| Second { offered: if second < 100 { 20.0 } else { 0.0 }, start: 2.0 });
    let load = Load { name: String::new(), seconds: seconds.collect(), restarts: Vec::new() };
    let setting = Setting { target: 7.0, total: 10, service: 0.5, ..Setting::default() };
    let recording = loads::record(&load, &setting, Compat::Better);
    fs::create_dir(folder.0.path().join("recording")).unwrap();
    folder.write("recording/000001.jsonl", &recording[..recording.len() - 20]);

    let run = folder.runs("--trace recording --set container-concurrency=10").remove(0);
    let same = "{duration: 200, container-concurrency: 10, request-duration: 500ms, load: {unit: rps, steps: {0: 40, 100: 0}}}";
    folder.write("same.yaml", same);
    let expected = folder.runs("same.yaml").remove(0);
    assert_eq!(run["requests"], 4000.0);
    for figure in ["pod_seconds", "wait_seconds"] {
        let ratio = run[figure].as_f64().unwrap() / expected[figure].as_f64().unwrap();
        assert!((ratio - 1.0).abs() < 0.01, "{figure}: {run} against {expected}");
    }
    let error = String::from_utf8(folder.run("--trace recording --service blog").stderr).unwrap();
    assert!(error.contains("the recording has `default/load`"), "{error}");
}

#[test]
fn errors_name_their_cause_and_leave_the_inputs_alone() {
    let folder = Folder::new();
    folder.write("bad.csv", "time,rps\n0,1\n60,\u{1b}[2J\n");
    folder.write("bad.yaml", format!("{SCENARIO}max-scal: 3\n"));
    for (arguments, code, message) in [
        ("bad.yaml", 1, "bad.yaml:8: max-scal: unknown key; did you mean `max-scale`?"),
        ("missing.yaml", 1, "cannot read missing.yaml"),
        ("s.yaml --trace bad.csv", 1, "bad.csv:3: `\\u{1b}[2J` is not a number"),
        ("s.yaml --sweep window=60s,1s", 64, "--sweep: window: `1s` is not between 6s and 1h"),
        ("s.yaml --sweep window", 64, "--sweep: `window` is not KEY=A,B,C"),
        ("s.yaml --html ./s.yaml", 64, "--html: the report would overwrite an input file"),
    ] {
        let output = folder.run(arguments);
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(code) && error.contains(message), "{arguments}: {error}");
    }
    assert_eq!(fs::read_to_string(folder.0.path().join("s.yaml")).unwrap(), SCENARIO);
}

#[test]
fn the_example_with_a_csv_file_runs_a_whole_day() {
    let folder = Folder::new();
    for name in ["shop.yaml", "shop.csv"] {
        folder
            .write(name, fs::read(tests::support::repository().join("deploy/examples/simulator").join(name)).unwrap());
    }
    let run = folder.runs("shop.yaml").remove(0);
    assert!(run["cold_starts"].as_u64() > Some(50) && run["node_seconds"].as_f64() > Some(86_400.0), "{run}");
}

#[test]
fn in_chromium_the_report_draws_its_charts_and_keeps_markup_as_text() {
    if Command::new("chromium").arg("--version").output().is_err() {
        return tests::skip("chromium is not installed");
    }
    let folder = Folder::new();
    let markup = "</script><!--<script><b>x</b>";
    folder.write("load.csv", format!("time,{markup}\n0,1\n60,30\n120,0\n"));
    folder.runs(&format!("s.yaml --trace load.csv --sweep name=a,{markup} --set name=</title>{markup} --html r.html"));
    let browser = Command::new("timeout")
        .args([
            "120",
            "chromium",
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--dump-dom",
        ])
        .args(["--no-proxy-server", "--disable-background-networking", "--host-resolver-rules=MAP * ~NOTFOUND"])
        .args(["--enable-logging=stderr", "--user-data-dir=profile"])
        .arg(format!("file://{}/r.html", folder.0.path().display()))
        .current_dir(&folder.0)
        .output()
        .unwrap();
    let (page, log) = (String::from_utf8_lossy(&browser.stdout), String::from_utf8_lossy(&browser.stderr));
    assert!(browser.status.success() && !log.contains(":CONSOLE"), "{log}");
    assert_eq!(page.matches("<canvas").count(), 4, "{page}");
    let escaped = "&lt;/script&gt;&lt;!--&lt;script&gt;&lt;b&gt;x&lt;/b&gt;";
    assert!(!page.contains("<b>") && page.contains(&format!("<h1>&lt;/title&gt;{escaped}</h1>")), "{page}");
    assert!(page.contains(&format!("<div class=\"u-label\">name={escaped}</div>")), "{page}");
}

#[test]
#[ignore = "needs Chromium"]
fn in_chromium_a_sweep_of_three_keys_fits_a_laptop_and_keeps_its_runs_apart_on_a_phone() {
    if let Some(name) = ["chromium", "npm"].iter().find(|name| Command::new(name).arg("--version").output().is_err()) {
        return tests::skip(&format!("{name} is not installed"));
    }
    let folder = Folder::new();
    let sweeps = "--sweep container-concurrency=5,10 --sweep target-utilization-percentage=50,90";
    folder.runs(&format!("s.yaml {sweeps} --sweep scale-down-delay=0s,1m --html r.html"));
    let mut script = Command::new(tests::support::repository().join("crates/tools/dashboard/web/run"));
    assert!(script.args(["test", "report"]).arg(folder.0.path().join("r.html")).status().unwrap().success());
}

#[test]
fn impatient_clients_few_workers_and_a_failing_pod_show_in_the_share_that_is_served() {
    let folder = Folder::new();
    let common =
        "duration: 3m\nrequest-duration: 100ms\napp-workers: 1\nclient-timeout: 2s\nload: {unit: rps, constant: 20}\n";
    for more in [
        "learn-capacity: true\n",
        "client-tries: 3\ncontainer-concurrency: 1\nmax-scale: 1\n",
        "container-concurrency: 1\nmin-scale: 4\nmax-scale: 4\nfailing-pods: {count: 1, from: 10s}\n",
    ] {
        folder.write("o.yaml", format!("{common}{more}"));
        let runs = folder.runs("o.yaml --sweep policy=zeroscale,knative");
        let [ours, knative] = [0, 1].map(|run| runs[run]["served_share"].as_f64().unwrap());
        assert!(ours > 0.45 && knative < ours / 2.0, "{more}: {ours} and {knative}");
    }
    for (setting, problem) in [("arrivals=fluid", "needs whole requests"), ("load.constant=1e6", "allows 5000000")] {
        let output = folder.run(&format!("o.yaml --set {setting}"));
        assert!(String::from_utf8_lossy(&output.stderr).contains(problem), "{output:?}");
    }
}
