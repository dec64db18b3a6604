//! Generates versions, and writes each app in some form, rightly or not.

use super::model::{App, LOOPBACK, OFFICE, OWN, SECOND_PORT, STRANGER, Version};
use crate::up::service;
use fastrand::Rng;
use serde_json::{Map, Value, json};

/// It is part of every secret.
pub(super) const MARKER: &str = "marker7";
pub(super) const PROCESSES: [&str; 3] = ["alpha", "beta", "chat"];
pub(super) const CONTAINER: &str = "box";
const GUARDS: &str = "zeroscale.dev/guards";
const NEAR_MISSES: [&str; 7] = [
    "zeroscale.dev/guard",
    "zeroscale.dev/gaurds",
    "zeroscale.io/guards",
    "zeroscale/guards",
    "zerosclae.dev/guards",
    "Zeroscale.dev/Guards",
    "guards",
];

/// Documents or labels.
pub(super) struct Written<T> {
    pub(super) text: T,
    pub(super) has_mistake: bool,
    /// The apps whose own access checks are mistyped, and which may therefore be closed.
    pub(super) mistyped: Vec<&'static str>,
    /// Its mistakes hold back only the apps that have them.
    pub(super) is_confined: bool,
    /// Of a file that is not YAML, only the addresses count.
    pub(super) is_yaml: bool,
}

pub(super) fn port_of(name: &str) -> u16 {
    9001 + PROCESSES.iter().position(|known| *known == name).unwrap_or(PROCESSES.len()) as u16
}

pub(super) fn app(name: &'static str, random: &mut Rng) -> App {
    let has_tag = name != CONTAINER && random.u8(..3) == 0;
    let mut hosts = vec![format!("{name}.example"), format!("*.{name}.example"), format!("{name}.localhost")];
    hosts.extend(has_tag.then(|| format!("next-{name}.localhost")));
    hosts.retain(|host| random.u8(..4) < if host.ends_with("localhost") { 1 } else { 2 });
    let allowed = [vec![LOOPBACK], vec![OFFICE], vec![LOOPBACK, OWN, OFFICE]];
    App {
        name,
        has_tag,
        hosts,
        port: random.bool().then(|| port_of(name)),
        is_port_public: random.bool(),
        needs_password: random.bool(),
        allow: (random.u8(..4) == 0).then(|| random.choice(allowed).unwrap()),
        deny: (random.u8(..5) == 0).then_some(STRANGER),
    }
}

fn guards(app: &App, users: &str) -> Map<String, Value> {
    let mut guards = Map::new();
    guards.extend(app.needs_password.then(|| ("basicAuth".to_owned(), json!({"file": users}))));
    guards.extend(app.allow.as_ref().map(|allow| ("allow".to_owned(), json!(allow))));
    guards.extend(app.deny.map(|deny| ("deny".to_owned(), json!(deny))));
    guards
}

/// The file of a version. `round` makes the names of its revisions unique.
pub(super) fn file(version: &Version, round: usize, may_be_wrong: bool, random: &mut Rng) -> Written<String> {
    let mut documents = vec![fixed_apps(round)];
    let mut mistyped = Vec::new();
    for app in version.apps.iter().filter(|app| app.name != CONTAINER) {
        let is_wrong = may_be_wrong && app.is_guarded() && random.u8(..3) == 0;
        mistyped.extend(is_wrong.then_some(app.name));
        match app.has_tag || random.bool() {
            true => documents.extend(knative(app, round, is_wrong, random)),
            false => documents.push(short(app, is_wrong, random)),
        }
    }
    documents.extend(version.has_second_listener.then(|| json!({"ingress": {"listeners": [{"port": SECOND_PORT}]}})));
    let typos = ["{apps: {other: {command: 'true', sleep-after: soon}}}", "{kind: Servise}", "{apps: {other: ["];
    let typo = (may_be_wrong && (mistyped.is_empty() || random.u8(..4) == 0)).then(|| random.choice(typos).unwrap());
    let is_of_no_app = |document: &Value| document.get("guards").is_some() || document["kind"] == "Ingress";
    let is_confined = !documents.iter().any(is_of_no_app) && typo.is_none_or(|typo| typo == typos[0]);
    let texts = documents.iter().map(Value::to_string).chain(typo.map(str::to_owned));
    Written {
        text: texts.map(|text| format!("---\n{text}\n")).collect(),
        has_mistake: may_be_wrong,
        mistyped,
        is_confined,
        is_yaml: typo.is_none_or(|typo| typo.ends_with('}')),
    }
}

/// `front` passes its visitors on to its siblings, and shows which version runs. Two apps cannot start.
fn fixed_apps(round: usize) -> Value {
    // Their guards keep pages away, whose requests would each wait for another start.
    let broken = |program| {
        json!({
            "command": [program, "--key", "$(TOKEN)", "$(KEY)"],
            "environment-file": "secrets.env",
            "environment": {"KEY": format!("{MARKER}-key")},
            "guards": {"allow": [LOOPBACK, OWN]},
        })
    };
    let version = json!([{"path": "/version", "body": format!("version {round}")}]);
    let front = json!({"command": command(), "hosts": "front.example", "static-responses": version, "min-scale": 1});
    json!({"apps": {"front": front, "exits": broken("false"), "missing": broken("./$(TOKEN)")}})
}

fn command() -> [&'static str; 3] {
    ["python3", "-S", "app.py"]
}

fn short(app: &App, is_wrong: bool, random: &mut Rng) -> Value {
    let mut keys = json!({"command": command(), "environment-file": "secrets.env"});
    if !app.hosts.is_empty() {
        keys["hosts"] = json!(app.hosts);
    }
    if let Some(port) = app.port {
        keys["port"] = if app.is_port_public { json!(format!(":{port}")) } else { json!(port) };
    }
    let guards = guards(app, "users");
    let mut document = json!({});
    match if is_wrong { random.u8(1..8) } else { 0 } {
        0 if guards.is_empty() => {}
        0 => keys["guards"] = guards.into(),
        1 => keys[random.choice(["guard", "gaurds", "Guards", "access", GUARDS]).unwrap()] = guards.into(),
        2 => keys.as_object_mut().unwrap().extend(guards),
        3 => guards.into_iter().for_each(|(key, value)| keys[key.replace("Auth", "-auth")] = value),
        4 => keys["environment"] = json!({"guards": guards}),
        5 => document["apps"]["guards"] = guards.into(),
        6 => document["guards"] = guards.into(),
        _ => keys["guards"] = json!([guards]),
    }
    document["apps"][app.name] = keys;
    document
}

fn knative(app: &App, round: usize, is_wrong: bool, random: &mut Rng) -> Vec<Value> {
    let mut own = service(app.name, &command().map(Into::into));
    own["spec"]["template"]["spec"]["containers"][0]["env"] =
        json!([{"name": "KEY", "value": format!("{MARKER}-env")}]);
    own["metadata"]["annotations"] = addresses(app).into();
    if app.has_tag {
        own["spec"]["traffic"] = json!([{"latestRevision": true, "percent": 100, "tag": "next"}]);
    }
    if !app.is_guarded() {
        return vec![own];
    }
    let checks = guards(app, "users");
    let text = json!(Value::from(checks.clone()).to_string());
    let mut documents = Vec::new();
    match if is_wrong { random.u8(5..11) } else { random.u8(..5) } {
        0 => own["metadata"]["annotations"][GUARDS] = text,
        1 => own["spec"]["template"]["metadata"]["annotations"][GUARDS] = checks.into(),
        2 | 3 => {
            own["metadata"]["annotations"][GUARDS] = text;
            own["spec"]["template"]["metadata"]["annotations"][GUARDS] = json!("maxBodySize: 8m");
        }
        4 => {
            let mut earlier = own.clone();
            earlier["metadata"]["annotations"][GUARDS] = text;
            earlier["spec"]["template"]["metadata"]["name"] = json!(format!("{}-old-{round}", app.name));
            own["spec"]["template"]["metadata"]["name"] = json!(format!("{}-new-{round}", app.name));
            documents.push(earlier);
        }
        5 => own["metadata"]["labels"][GUARDS] = text,
        6 => own["metadata"]["annotations"][random.choice(NEAR_MISSES).unwrap()] = text,
        7 => own["metadata"]["annotations"].as_object_mut().unwrap().extend(checks),
        8 => own["spec"]["template"]["spec"]["containers"][0]["securityContext"]["guards"] = checks.into(),
        9 => own["spec"]["template"]["metadata"]["labels"][random.choice(NEAR_MISSES).unwrap()] = text,
        _ => {
            let metadata = json!({"name": "edge", "annotations": {GUARDS: text}});
            let spec = json!({"defaultBackend": {"service": {"name": app.name}}});
            documents.push(
                json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": spec}),
            );
        }
    }
    documents.push(own);
    documents
}

fn addresses(app: &App) -> Map<String, Value> {
    let mut keys = Map::new();
    keys.extend((!app.hosts.is_empty()).then(|| ("zeroscale.dev/hosts".to_owned(), app.hosts.join(", ").into())));
    let address = if app.is_port_public { "0.0.0.0:" } else { "" };
    keys.extend(app.port.map(|port| ("zeroscale.dev/port".to_owned(), format!("{address}{port}").into())));
    keys
}

/// A container's labels. `users` is the path of the password file.
pub(super) fn labels(app: &App, users: &str, may_be_wrong: bool, random: &mut Rng) -> Written<Value> {
    let mut labels = Value::from(addresses(app));
    labels["zeroscale.dev/container-port"] = json!("8000");
    let is_mistyped = may_be_wrong && app.is_guarded();
    let key = if is_mistyped { random.choice(NEAR_MISSES).unwrap() } else { GUARDS };
    if app.is_guarded() {
        labels[key] = Value::from(guards(app, users)).to_string().into();
    } else if may_be_wrong {
        labels["zeroscale.dev/sleep-after"] = json!("soon");
    }
    let mistyped = Vec::from_iter(is_mistyped.then_some(CONTAINER));
    Written { text: labels, has_mistake: may_be_wrong, mistyped, is_confined: true, is_yaml: true }
}
