//! `zeroscale check` for Kubernetes Ingresses.

use kube_ingress::check::is_ingress;
use serde_json::Value;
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
    if !is_piped && !files.iter().any(|file| mentions_ingress(file)) {
        return None;
    }
    let mut objects = Vec::new();
    for file in files {
        match crate::inject::read(file) {
            Ok(own) => objects.extend(own),
            Err(error) if is_piped || objects.iter().any(is_ingress) => {
                report!("{}: {}", file.display(), input::printable(&error.to_string()));
                return Some(ExitCode::FAILURE);
            }
            // `up`'s reader names the line.
            Err(_) => return None,
        }
    }
    let is_for_up = |object: &Value| {
        object["apiVersion"].as_str().map_or(["apps", "ingress"].iter().any(|key| object.get(key).is_some()), |it| {
            it.starts_with("serving.knative.dev/")
        })
    };
    if !is_piped && (objects.iter().any(is_for_up) || !objects.iter().any(is_ingress)) {
        return None;
    }
    if !objects.iter().any(is_ingress) {
        report!("there is no Ingress; the files of `up` cannot be piped");
        return Some(ExitCode::FAILURE);
    }
    let report = kube_ingress::check::check(&objects);
    // A closed pipe does not change the verdict.
    let _ = std::io::stdout().write_all(report.text.as_bytes());
    Some(if report.is_any_refused { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn mentions_ingress(file: &Path) -> bool {
    let Ok(bytes) = input::file::read(file, crate::inject::FILE_MIB_MAX) else { return false };
    // The API group shows an Ingress whose kind is mistyped.
    let mentions = |text: &str| text.contains("Ingress") || text.contains("networking.k8s.io/");
    match input::file::unicode(&bytes) {
        Ok(text) => mentions(&text),
        Err(_) => mentions(&String::from_utf8_lossy(&bytes)),
    }
}
