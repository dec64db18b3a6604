//! Reads kubeconfigs as kubectl does. kube's own reader takes an empty text for a value, and its errors quote the file.

use http::HeaderValue;
use input::dialect::{Dialect, Expansion};
use kube::config::Kubeconfig;
use serde_json::{Map, Value};
use std::path::{Path, PathBuf};

const FILE_MIB_MAX: u64 = 16;

type Fields = Map<String, Value>;

/// Merges the files of `KUBECONFIG`, or reads the default file. Files that do not exist are skipped.
pub(super) fn read_all() -> Result<Kubeconfig, String> {
    let paths: Vec<PathBuf> = match std::env::var_os("KUBECONFIG").filter(|list| !list.is_empty()) {
        Some(list) => std::env::split_paths(&list).collect(),
        None => std::env::home_dir().map(|home| home.join(".kube/config")).into_iter().collect(),
    };
    let mut merged = Kubeconfig::default();
    for path in paths.iter().filter(|path| path.exists()) {
        merged = add_file(merged, path).map_err(|error| format!("{}: {error}", path.display()))?;
    }
    Ok(merged)
}

fn add_file(mut merged: Kubeconfig, path: &Path) -> Result<Kubeconfig, String> {
    let text = input::read_text(path, FILE_MIB_MAX)?;
    for document in Dialect::Kubeconfig.values(&text, &mut Expansion::default())? {
        let next = decode(document, path.parent().unwrap_or(path))?;
        merged = merged.merge(next).map_err(|error| error.to_string())?;
    }
    Ok(merged)
}

/// `folder` is what relative paths start from.
fn decode(document: Value, folder: &Path) -> Result<Kubeconfig, String> {
    let Value::Object(mut root) = document else { return Err("it is not a kubeconfig".to_owned()) };
    root.retain(|key, _| ["current-context", "clusters", "contexts", "users"].contains(&key.as_str()));
    tidy(&mut root);
    for cluster in entries(&mut root, "clusters", "cluster") {
        resolve_paths(cluster, &["certificate-authority"], folder);
        if let Some(Value::String(data)) = cluster.get_mut("certificate-authority-data") {
            data.retain(|letter| !letter.is_whitespace());
        }
    }
    for context in entries(&mut root, "contexts", "context") {
        context.entry("cluster").or_insert("".into());
    }
    for user in entries(&mut root, "users", "user") {
        resolve_paths(user, &["client-certificate", "client-key", "tokenFile"], folder);
        user.get_mut("auth-provider").and_then(Value::as_object_mut).into_iter().for_each(tidy);
        if let Some(Value::Object(exec)) = user.get_mut("exec") {
            tidy(exec);
            if exec.get("command").and_then(Value::as_str).is_some_and(|command| command.contains('/')) {
                resolve_paths(exec, &["command"], folder);
            }
        }
    }
    // The error itself would quote the value.
    serde_path_to_error::deserialize(Value::Object(root)).map_err(|error| format!("{}: is not valid", error.path()))
}

/// Returns the tidied `field` of each named entry of a list.
fn entries<'r>(
    root: &'r mut Fields,
    list: &str,
    field: &'static str,
) -> impl Iterator<Item = &'r mut Fields> + use<'r> {
    let named = root.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten().filter_map(Value::as_object_mut);
    named.filter_map(move |named| {
        tidy(named);
        named.entry("name").or_insert("".into());
        let fields = named.get_mut(field)?.as_object_mut()?;
        tidy(fields);
        Some(fields)
    })
}

/// Removes the fields without a value. No field is a number, so a name such as `1` becomes text.
fn tidy(fields: &mut Fields) {
    fields.retain(|_, value| !value.is_null() && *value != "");
    for value in fields.values_mut().filter(|value| value.is_number()) {
        *value = value.to_string().into();
    }
}

fn resolve_paths(fields: &mut Fields, keys: &[&str], folder: &Path) {
    for key in keys {
        if let Some(Value::String(path)) = fields.get_mut(*key) {
            *path = folder.join(&path).to_string_lossy().into_owned();
        }
    }
}

/// Trims the user's token. As in kubectl, a `tokenFile` goes before a `token`.
pub(super) fn prepare_token(user: &mut kube::config::AuthInfo) -> Result<(), String> {
    let of_file = user.token_file.as_ref().and_then(|path| input::read_text(path.as_ref(), FILE_MIB_MAX).ok());
    // kube reads the file again as the token rotates, but would not trim it.
    if of_file.as_ref().is_some_and(|token| token.trim() == token && HeaderValue::from_str(token).is_ok()) {
        user.token = None;
        return Ok(());
    }
    let written = serde_json::to_value(&*user).unwrap_or_default();
    let Some(token) = of_file.as_deref().or(written["token"].as_str()).map(str::trim) else { return Ok(()) };
    HeaderValue::from_str(token)
        .map_err(|_| "token: it has a line break, another control character, or one that is not ASCII")?;
    user.token = Some(token.into());
    Ok(())
}
