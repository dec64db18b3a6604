use crate::cli::{Cli, Command};
use crate::compose::Described;
use crate::up::manifest;
use clap::Parser;

/// Returns the notes or the errors of a service, each as its line and its text. `container` starts in line 5.
fn read(annotations: &str, container: &str) -> Result<Vec<String>, Vec<String>> {
    let text = format!(
        "{{apiVersion: serving.knative.dev/v1, kind: Service,\n \
         metadata: {{name: web, annotations: {{{annotations}}}}},\n \
         spec: {{template: {{spec: {{\n \
         containers: [{{\n {}}}]}}}}}}}}",
        container.replace('\n', ",\n ")
    );
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("web.yaml");
    std::fs::write(&file, text).unwrap();
    let Command::Up(flags) = Cli::parse_from(["zeroscale", "up", "file"]).command else { unreachable!() };
    let edit = manifest::Edit::of(std::slice::from_ref(&file), &Described::default(), &flags.defaults());

    let start = format!("{}:", file.display());
    let shorten = |message: &String| message.replace(&start, "").replace("spec.template.spec.containers[0].", "");
    let shorten_all = |messages: Vec<String>| Vec::from_iter(messages.iter().map(shorten));
    edit.valid().map(|manifest| shorten_all(manifest.notes)).map_err(shorten_all)
}

#[test]
fn a_wrong_shape_and_a_broken_rule_are_reported_together_with_their_lines() {
    let errors = read("", "command: []\nports: [{protocol: UDP}]\nimage: [a]\nworkDir: a").unwrap_err();
    let expected = [
        "8: workDir: unknown field; did you mean workingDir?",
        "7: image: must be a single value, not a list",
        "6: ports[0].protocol: must be TCP",
        "5: command: must start with a program",
    ];
    assert_eq!(errors, expected);
}

#[test]
fn what_does_not_apply_may_have_any_shape() {
    assert_eq!(read("zeroscale.dev/local-command: [sh]", "command: {a: b}"), Ok(Vec::new()));
    assert_eq!(read("", "command: [sh]\nresources: {requests: {memory: [a]}, other: 1}"), Ok(Vec::new()));

    let notes = read("zeroscale.dev/worker: true", "command: [sh]\nstartupProbe: [a]").unwrap();
    let effect = "a worker is ready once it has started, unless another service needs it";
    assert_eq!(notes, [format!("6: startupProbe: is ignored; {effect}")]);

    let notes = read("", "command: [sh]\nstartupProbe: {httpGet: {scheme: HTTPS}, periodSeconds: often}").unwrap();
    assert_eq!(notes, ["6: startupProbe.httpGet.scheme: must be HTTP; the probe is ignored"]);
}
