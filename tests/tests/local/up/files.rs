//! What `zeroscale check` accepts, and how it describes the rest.

use super::*;

const CLEAN: &str = r#"apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: web
spec:
  template:
    metadata:
      annotations:
        autoscaling.knative.dev/max-scale: "3"
    spec:
      containers:
      - command: ["./app", "1.10"]
        args: ["007", "on"]
"#;

/// Its output, or its errors.
fn check(text: impl AsRef<[u8]>) -> Result<String, String> {
    check_with_notes(text).map(|[output, _]| output)
}

fn check_with_notes(text: impl AsRef<[u8]>) -> Result<[String; 2], String> {
    let file = File::with(text);
    std::os::unix::fs::symlink("/bin/true", file.folder.path().join("app")).unwrap();
    let mut command = zeroscale(["check", "--state-dir=state", "services.yaml"]).unwrap();
    let output = command.current_dir(file.folder.path()).output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    match output.status.code() {
        Some(0) => Ok([stdout, stderr]),
        Some(1) => Err(stderr),
        other => panic!("{other:?}: {stderr}"),
    }
}

#[test]
fn files_load_as_people_and_tools_write_them() {
    let anchored = CLEAN.replace("\nspec:", "\n  labels: &shared {args: [&n 007, on]}\n  uid: *n\nspec:");
    let unquoted = CLEAN.replace('"', "");
    let wide: Vec<u8> = format!("\u{feff}{unquoted}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let texts = [
        CLEAN.to_owned(),
        unquoted.replace('\n', "\r\n"),
        format!("\u{feff}# süß\n{unquoted}"),
        unquoted.replace('\n', " # comment\n\n"),
        format!("---\n---\n# nothing\n---\n{CLEAN}...\n---\n"),
        format!("{{apiVersion: v1, kind: Service}}\n---\n\u{feff}{unquoted}"),
        anchored.replace(r#"args: ["007", "on"]"#, "<<: *shared"),
        anchored.replace(r#""007""#, "*n"),
        include_str!("saved.yaml").to_owned(),
    ];
    for bytes in texts.into_iter().map(String::into_bytes).chain([wide]) {
        let shown = String::from_utf8_lossy(&bytes).into_owned();
        assert_eq!(check(bytes), Ok("web: 100% to web-00001: ./app 1.10 007 on\n".into()), "{shown}");
    }
}

#[test]
fn an_error_names_its_file_line_and_field() {
    let container = "spec.template.spec.containers[0]";
    let annotations = "spec.template.metadata.annotations";
    let replaced = |from: &str, to: &str| CLEAN.replace(from, to);
    let annotated = |line: &str| replaced(r#"autoscaling.knative.dev/max-scale: "3""#, line);
    let extended = |lines: &str| format!("{CLEAN}{lines}\n");
    for (text, expected) in [
        (replaced("name: web", "name: Web"), "4: metadata.name: \"Web\" must be".to_owned()),
        (replaced("dev/v1", "dev/v2"), "1: apiVersion: must be serving.knative.dev/v1".into()),
        (replaced("args", "arg"), format!("13: {container}.arg: unknown field; did you mean args?")),
        (replaced(r#"command: ["./app", "1.10"]"#, "image: web"), format!("12: {container}.command: is missing")),
        (replaced(r#"["007", "on"]"#, "-v"), format!("13: {container}.args: must be a list")),
        (replaced("\"3\"", "many"), format!("9: {annotations}[autoscaling.knative.dev/max-scale]: invalid value")),
        (replaced("max-scale", "max_scale"), "did you mean autoscaling.knative.dev/max-scale?".into()),
        (annotated("zeroscale.dev/sleep-after: 0s"), format!("9: {annotations}[zeroscale.dev/sleep-after]: 0s is not")),
        (
            annotated("zeroscale.dev/static-responses: '[{path: x}]'"),
            "staticResponses[0].path: \"x\" must start".into(),
        ),
        (annotated("autoscaling.knative.dev/metric: memory"), "/target]: is required for memory".into()),
        (extended("        env: [{name: A, valueFrom: {}}]"), format!("14: {container}.env[0].valueFrom: needs a")),
        (annotated("zeroscale.dev/worker: maybe"), "/worker]: \"maybe\" is neither true nor false".into()),
        (
            annotated("{zeroscale.dev/worker: yes, zeroscale.dev/port: 9000}"),
            "/port]: a worker serves no requests".into(),
        ),
        (
            annotated("{zeroscale.dev/worker: yes, autoscaling.knative.dev/min-scale: 0}"),
            "nothing would wake it".into(),
        ),
        (
            annotated("zeroscale.dev/triggers: [{type: redis, metadata: {}}]"),
            "/triggers]: triggers[0].metadata.".into(),
        ),
        (extended("        readinessProbe: {exec: {}}"), "readinessProbe.exec.command: must start with a".into()),
        (extended("        startupProbe: {grpc: {}, httpGet: {}}"), "startupProbe.grpc: a probe has only one".into()),
        (extended("      timeoutSeconds: 1m"), "14: spec.template.spec.timeoutSeconds: \"1m\" is not".into()),
        (extended("  traffic:\n  - percent: 90"), "14: spec.traffic: the percentages add up to 90".into()),
        (extended("  traffic:\n  - {percent: 100, revisionName: x}"), "15: spec.traffic[0].revisionName: there".into()),
        (extended(&format!("---\n{CLEAN}")), "18: metadata.name: web is already defined at services.yaml:4".into()),
        (extended("kind: Service"), "services.yaml:14: invalid YAML".into()),
        (extended("\"\\e[2J\": 1"), "14: \\u{1b}[2J: unknown field".into()),
        ("# nothing\n".into(), "services.yaml: there is no Service".into()),
    ] {
        let error = check(&text).unwrap_err();
        assert!(error.starts_with("zeroscale: services.yaml:") && error.contains(&expected), "{expected}: {error}");
        assert_eq!(error.lines().count(), 1, "{error}");
    }
}

#[test]
fn every_ignored_field_that_matters_is_listed() {
    let metadata = "  labels: {networking.knative.dev/visibility: cluster-local}
  annotations: {run.googleapis.com/ingress: all, run.googleapis.com/client-name: gcloud, run.googleapis.com/minScale: 1}
spec:";
    let fields = "        livenessProbe: {httpGet: {}}
        resources: {limits: {memory: 1Gi}}
        securityContext: {}
        imagePullPolicy: Always
        readinessProbe: {initialDelaySeconds: 5, successThreshold: 1}
        startupProbe: {httpGet: {port: 9090}}
      serviceAccountName: shop
      nodeSelector: {disk: ssd}
";
    let [_, notes] = check_with_notes(CLEAN.replace("\nspec:", &format!("\n{metadata}")) + fields).unwrap();
    let expected = [
        ":5: metadata.labels[networking.knative.dev/visibility]: is ignored; your own programs",
        ":6: metadata.annotations[run.googleapis.com/minScale]: is ignored; set autoscaling",
        "startupProbe.httpGet.port: only the container's own port",
        "spec.serviceAccountName: is ignored",
        "resources.limits: is ignored",
        "livenessProbe: is ignored",
        "readinessProbe.initialDelaySeconds: is ignored",
    ];
    assert_eq!(notes.lines().count(), expected.len(), "{notes}");
    assert!(notes.lines().zip(expected).all(|(note, expected)| note.contains(expected)), "{notes}");
}

#[test]
fn oversized_nested_and_exploding_files_are_refused() {
    let level = |n: usize| format!("a{n}: &a{n} [{}]\n", vec![format!("*a{}", n - 1); 9].join(", "));
    for (text, expected) in [
        (format!("{CLEAN}{}", "# padding\n".repeat(500_000)), "larger than 4 MiB"),
        ("[".repeat(1_000_000), "invalid YAML"),
        ("- ".repeat(1_000_000), "invalid YAML"),
        ((0..1000).map(|depth| format!("{}a:\n", " ".repeat(depth))).collect(), "invalid YAML"),
        (format!("a0: &a0 [x]\n{}", (1..12).map(level).collect::<String>()), "invalid YAML"),
        (format!("a: &a {}\nb: [{}]\n", "x".repeat(500_000), "*a, ".repeat(40_000)), "invalid YAML"),
    ] {
        let error = check(&text).unwrap_err();
        assert!(error.contains(expected) && error.len() < 1000, "{}: {error}", &text[..20]);
    }
}

#[test]
fn the_examples_are_valid() {
    let examples = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/examples/local")).unwrap();
    let files =
        examples.map(|entry| entry.unwrap().path()).filter(|path| path.extension().is_some_and(|it| it == "yaml"));
    // Under `apps` a missing program is an error. `check` does not run it.
    let programs = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink("/bin/sh", programs.path().join("llama-server")).unwrap();
    let output = zeroscale(["check"]).unwrap().env("PATH", programs.path()).args(files).output().unwrap();
    // This machine need not have the examples' programs.
    let is_about_program = |note: &str| note.contains(".command: `");
    assert!(
        output.status.success() && String::from_utf8_lossy(&output.stderr).lines().all(is_about_program),
        "{output:?}"
    );
}
