//! `zeroscale check` for Kubernetes objects, without a cluster.

use crate::inject::FILE_MIB_MAX;
use input::dialect::{Dialect, Expansion};
use kube_ingress::Options;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// The most files and folders below a folder.
const ENTRIES_MAX: usize = 100_000;

/// `None` for files that are meant for `up`.
pub(crate) fn check(paths: &[PathBuf], redirects_to_https: bool) -> Option<ExitCode> {
    let are_files = paths.iter().all(|path| path != "-" && !path.is_dir());
    if are_files {
        // `up` refuses what is not a regular file. Opening a FIFO would block.
        if !paths.iter().all(|path| path.is_file()) {
            return None;
        }
        if let Some(file) = paths.iter().find(|file| file.metadata().is_ok_and(|meta| meta.len() > FILE_MIB_MAX << 20))
        {
            report!("{}: larger than {FILE_MIB_MAX} MiB, which is the limit for manifests", file.display());
            return Some(ExitCode::FAILURE);
        }
        if let Some(file) = paths.iter().find(|file| is_helm_values(file)) {
            report!("{}: it seems to hold a Helm chart's values; check the output of helm template", file.display());
            return Some(ExitCode::FAILURE);
        }
        // A cluster's objects have far wider bounds than the files of `up`, which would then be refused slowly.
        if !paths.iter().any(|file| mentions_judged_kind(&text_of(file))) {
            return None;
        }
    }

    let mut input = Input::default();
    for path in paths {
        if path.is_dir() { input.add_folder(path) } else { input.add_file(path) }
    }
    let Input { objects, errors, has_template, .. } = &input;
    let has_judged = objects.iter().any(is_judged);
    // `up`'s reader also names the line of an error.
    if are_files && !has_template && (objects.iter().any(is_for_up) || !has_judged) {
        return None;
    }
    if !has_judged && paths.iter().all(|path| path != "-") && paths.iter().any(|path| is_folder_for_up(path)) {
        return None;
    }
    for error in errors {
        report!("{}", input::printable(error));
    }
    if !has_judged {
        if errors.is_empty() {
            report!(
                "there is no Ingress, Gateway, route or ScaledService, and no app in a folder; apps cannot be piped"
            );
        }
        return Some(ExitCode::FAILURE);
    }

    let mut report = kube_checks::dry_run::offline::check(objects);
    report.text += &skipped(objects);
    for file in &input.skipped_files {
        let line = format!("Skipped: {}, which holds no Kubernetes objects", file.display());
        report.text += &(input::printable(&line) + "\n");
    }
    if objects.iter().any(kube_ingress::check::is_judged) {
        let of_routes = kube_ingress::check::check(objects, Options { redirects_to_https, ..Options::default() });
        report.text += &of_routes.text;
        report.is_any_refused |= of_routes.is_any_refused;
    } else {
        report.text += &kube_ingress::check::without_routes(objects);
    }
    // A closed pipe does not change the verdict.
    let _ = std::io::stdout().write_all(report.text.as_bytes());
    Some(if report.is_any_refused || !errors.is_empty() { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

#[derive(Default)]
struct Input {
    objects: Vec<Value>,
    /// One for each file that cannot be read.
    errors: Vec<String>,
    /// Whether such a file is a template of an object that we judge.
    has_template: bool,
    /// A folder's YAML and JSON files that hold no Kubernetes objects.
    skipped_files: Vec<PathBuf>,
    entries_seen: usize,
    expansion: Expansion,
}

impl Input {
    fn add_file(&mut self, file: &Path) {
        match crate::inject::read(file, &mut self.expansion) {
            Ok(objects) => self.objects.extend(objects),
            Err(error) => {
                let text = text_of(file);
                self.has_template |= text.contains("apiVersion") && (text.contains("{{") || text.contains("{%"));
                self.errors.push(format!("{}: {error}", file.display()));
            }
        }
    }

    /// Reads the manifests in a folder and below it. It skips hidden names, and follows no link to another folder.
    fn add_folder(&mut self, folder: &Path) {
        let mut paths: Vec<_> = match std::fs::read_dir(folder) {
            Ok(entries) => entries.flatten().take(ENTRIES_MAX + 1).map(|entry| entry.path()).collect(),
            Err(error) => return self.errors.push(format!("{}: {error}", folder.display())),
        };
        self.entries_seen += paths.len();
        if self.entries_seen > ENTRIES_MAX {
            return self
                .errors
                .push(format!("{}: not read, because the limit is {ENTRIES_MAX} files", folder.display()));
        }
        paths.retain(|path| !path.file_name().unwrap_or_default().as_encoded_bytes().starts_with(b"."));
        paths.sort();
        for path in paths {
            let has_extension =
                path.extension().is_some_and(|ending| ending == "yaml" || ending == "yml" || ending == "json");
            if path.is_dir() && !path.is_symlink() {
                self.add_folder(&path);
            } else if has_extension && path.is_file() {
                if may_be_manifest(&path) { self.add_file(&path) } else { self.skipped_files.push(path) }
            }
        }
    }
}

/// A repository also has other YAML, such as a chart's values. A file that cannot be read is kept for its error.
fn may_be_manifest(file: &Path) -> bool {
    let text = text_of(file);
    text.is_empty() || (text.contains("apiVersion") && text.contains("kind") && !is_helm_values(file))
}

fn is_for_up(object: &Value) -> bool {
    match object["apiVersion"].as_str() {
        Some(version) => version.starts_with("serving.knative.dev/"),
        None => object.get("apps").or(object.get("ingress")).is_some(),
    }
}

/// Judges by the text, so that a file with a syntax error is recognized too.
fn is_folder_for_up(path: &Path) -> bool {
    let has_services =
        |text: String| ["apps:", "\"apps\"", "serving.knative.dev/"].iter().any(|word| text.contains(word));
    snapshot_file::yaml_files(path).is_ok_and(|files| files.iter().map(|file| text_of(file)).any(has_services))
}

/// Charts have a key `ingress` too, but with fields that the files of `up` do not have.
fn is_helm_values(file: &Path) -> bool {
    let text = text_of(file);
    if !text.contains("enabled") || !text.lines().any(|line| line.starts_with("ingress:")) {
        return false;
    }
    let root = Dialect::Standard.typed::<Value>(&text).unwrap_or_default();
    root.get("apps").is_none() && root["ingress"].get("enabled").is_some()
}

fn is_judged(object: &Value) -> bool {
    kube_ingress::check::is_judged(object) || object["kind"] == "ScaledService"
}

/// Returns a line for each kind that is not judged, with the names of its objects.
fn skipped(objects: &[Value]) -> String {
    let mut names = BTreeMap::<&str, Vec<&str>>::new();
    for object in objects.iter().filter(|object| !is_judged(object) && !kube_ingress::check::is_foreign_setting(object))
    {
        let kind = object["kind"].as_str().unwrap_or("without a kind");
        names.entry(kind).or_default().push(object["metadata"]["name"].as_str().unwrap_or("without a name"));
    }
    let lines = names.iter().map(|(kind, names)| format!("Skipped: {kind} {}", names.join(", ")));
    lines.map(|line| input::printable(&line) + "\n").collect()
}

fn mentions_judged_kind(text: &str) -> bool {
    // The API group shows the Gateway API, and an Ingress whose kind is mistyped.
    ["Ingress", "networking.k8s.io/", "ScaledService"].iter().any(|word| text.contains(word))
}

/// Returns an empty text for what is no regular file, or cannot be read.
fn text_of(file: &Path) -> String {
    if !file.is_file() {
        return String::new();
    }
    input::read_text(file, FILE_MIB_MAX).unwrap_or_default()
}
