//! `zeroscale check` for Kubernetes objects, without a cluster.

use kube_ingress::check::is_ingress;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// `None` for files that are meant for `up`.
pub(crate) fn check(files: &[PathBuf]) -> Option<ExitCode> {
    let is_piped = files.iter().any(|file| file == "-");
    // `up` refuses what is not a regular file. Opening a FIFO would block.
    if files.iter().any(|file| file != "-" && !file.is_file()) {
        return None;
    }
    // A cluster's objects have far wider bounds than the files of `up`, which would then be refused slowly.
    if !is_piped && !files.iter().any(|file| mentions_judged_kind(file)) {
        return None;
    }
    let mut objects = Vec::new();
    for file in files {
        match crate::inject::read(file) {
            Ok(own) => objects.extend(own),
            Err(error) if is_piped || objects.iter().any(is_judged) => {
                report!("{}: {}", file.display(), input::printable(&error.to_string()));
                return Some(ExitCode::FAILURE);
            }
            // `up`'s reader names the line.
            Err(_) => return None,
        }
    }
    let is_for_up = |object: &Value| {
        object["apiVersion"]
            .as_str()
            .map_or(["apps", "ingress"].iter().any(|key| object.get(key).is_some()), |version| {
                version.starts_with("serving.knative.dev/")
            })
    };
    if !is_piped && (objects.iter().any(is_for_up) || !objects.iter().any(is_judged)) {
        return None;
    }
    if !objects.iter().any(is_judged) {
        report!("there is no Ingress and no ScaledService; the files of `up` cannot be piped");
        return Some(ExitCode::FAILURE);
    }
    let mut report = kube_state::dry_run::offline::check(&objects);
    report.text += &skipped(&objects);
    if objects.iter().any(is_ingress) {
        let of_ingresses = kube_ingress::check::check(&objects);
        report.text += &of_ingresses.text;
        report.is_any_refused |= of_ingresses.is_any_refused;
    }
    // A closed pipe does not change the verdict.
    let _ = std::io::stdout().write_all(report.text.as_bytes());
    Some(if report.is_any_refused { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn is_judged(object: &Value) -> bool {
    is_ingress(object) || object["kind"] == "ScaledService"
}

/// Returns a line for each kind that is not judged, with the names of its objects.
fn skipped(objects: &[Value]) -> String {
    let mut names = BTreeMap::<&str, Vec<&str>>::new();
    for object in objects.iter().filter(|object| !is_judged(object)) {
        let kind = object["kind"].as_str().unwrap_or("without a kind");
        names.entry(kind).or_default().push(object["metadata"]["name"].as_str().unwrap_or("without a name"));
    }
    let lines = names.iter().map(|(kind, names)| format!("Skipped: {kind} {}", names.join(", ")));
    lines.map(|line| input::printable(&line) + "\n").collect()
}

fn mentions_judged_kind(file: &Path) -> bool {
    let Ok(bytes) = input::file::read(file, crate::inject::FILE_MIB_MAX) else { return false };
    // The API group shows an Ingress whose kind is mistyped.
    let mentions =
        |text: &str| ["Ingress", "networking.k8s.io/", "ScaledService"].iter().any(|word| text.contains(word));
    match input::file::unicode(&bytes) {
        Ok(text) => mentions(&text),
        Err(_) => mentions(&String::from_utf8_lossy(&bytes)),
    }
}
