//! Sets of Ingresses that share few hosts and paths, and requests that come close to those.

use fastrand::Rng;
use serde_json::{Value, json};

pub(super) const INGRESSES_MAX: usize = 5;
const NAMESPACES: [&str; 3] = ["shop", "shop", "other"];
/// The empty one is a rule without a host.
const HOSTS: [&str; 7] = ["a.x", "a.x", "a.x", "a.x", "b.x", "*.x", ""];
const PATHS: [&str; 11] = ["/", "/", "/", "/api", "/api", "/api/", "/api/v1", "/admin", "/admin/", "/a", "/v1.0"];
const PATTERNS: [&str; 5] = ["/api(/|$)(.*)", "/(.*)", "/a.*", "/admin/.+", "/api$"];
const TARGETS: [&str; 5] = ["/", "/", "/$2", "/api", "/admin/"];

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum PathType {
    Exact,
    Prefix,
    ImplementationSpecific,
}

/// Its position in the set is its age, its name, its Service and the realm of its basic auth.
#[derive(Clone, Debug, Default)]
pub(super) struct Ingress {
    pub(super) namespace: &'static str,
    pub(super) has_auth: bool,
    /// It has an annotation that changes nothing about routing.
    pub(super) has_body_size: bool,
    pub(super) use_regex: bool,
    pub(super) rewrite_target: Option<&'static str>,
    pub(super) has_default_backend: bool,
    pub(super) rules: Vec<(&'static str, Vec<(&'static str, PathType)>)>,
}

fn pick<T: Copy>(random: &mut Rng, choices: &[T]) -> T {
    choices[random.usize(..choices.len())]
}

pub(super) fn ingresses(random: &mut Rng) -> Vec<Ingress> {
    (0..random.usize(2..=INGRESSES_MAX)).map(|_| ingress(random)).collect()
}

fn ingress(random: &mut Rng) -> Ingress {
    let rules: Vec<_> = (0..pick(random, &[0, 1, 1, 1, 1, 1, 1, 1, 1, 2])).map(|_| rule(random)).collect();
    // ingress-nginx treats a target that equals the path specially.
    let first_path = rules.first().and_then(|(_, paths)| paths.first()).map(|(path, _)| *path);
    let same_as_path = first_path.filter(|path| PATHS.contains(path) && random.bool());
    Ingress {
        namespace: pick(random, &NAMESPACES),
        has_auth: random.u8(..5) < 2,
        has_body_size: random.bool(),
        use_regex: random.u8(..10) == 0,
        rewrite_target: (random.u8(..5) == 0).then(|| same_as_path.unwrap_or_else(|| pick(random, &TARGETS))),
        has_default_backend: rules.is_empty() || random.u8(..8) == 0,
        rules,
    }
}

fn rule(random: &mut Rng) -> (&'static str, Vec<(&'static str, PathType)>) {
    let mut paths: Vec<(&str, PathType)> = Vec::new();
    for _ in 0..pick(random, &[0, 1, 1, 1, 1, 1, 2, 2, 3]) {
        paths.push(if random.u8(..10) == 0 {
            (pick(random, &PATTERNS), PathType::ImplementationSpecific)
        } else {
            let types = [PathType::Exact, PathType::Prefix, PathType::Prefix, PathType::ImplementationSpecific];
            (pick(random, &PATHS), pick(random, &types))
        });
    }
    (pick(random, &HOSTS), paths)
}

/// A host and a path.
pub(super) fn request(random: &mut Rng) -> (&'static str, String) {
    let host = pick(random, &["a.x", "a.x", "a.x", "a.x", "a.x", "A.x:80", "a.x.", "b.x", "c.x", "d.c.x", "y"]);
    let path = pick(random, &PATHS).trim_end_matches('/');
    let path = format!("{path}{}", pick(random, &["", "", "", "/", "/", "/x", "/x", "-keys", ".php", "/v1"]));
    let path = if path.starts_with('/') { path } else { format!("/{path}") };
    let path = match random.u8(..16) {
        0 | 1 => path.to_uppercase(),
        2 => format!("/{path}"),
        3 => path.replacen('a', "%61", 1),
        4 => format!("/api/..{path}"),
        5 => path.replace('.', "x"),
        _ => path,
    };
    (host, path)
}

/// The Ingresses with their Services and Secrets.
pub(super) fn objects(ingresses: &[Ingress]) -> Vec<Value> {
    let mut objects = Vec::new();
    for (index, ingress) in ingresses.iter().enumerate() {
        let name = format!("i{index}");
        let mut metadata = json!({"namespace": ingress.namespace, "name": name});
        let users = json!({"auth": "ann:{PLAIN}right"});
        objects.push(json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": users}));
        let ports = json!({"ports": [{"port": 80}]});
        objects.push(json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": ports}));
        metadata["creationTimestamp"] = json!(format!("202{index}-01-01T00:00:00Z"));
        metadata["annotations"] = annotations(ingress, &name);
        let backend = json!({"service": {"name": name, "port": {"number": 80}}});
        let rules = ingress.rules.iter().map(|(host, paths)| {
            let path = |(text, kind): &_| json!({"path": text, "pathType": format!("{kind:?}"), "backend": backend});
            let http = (!paths.is_empty()).then(|| json!({"paths": Value::from_iter(paths.iter().map(path))}));
            json!({"host": host, "http": http})
        });
        let spec = json!({"rules": Value::from_iter(rules), "defaultBackend": ingress.has_default_backend.then_some(&backend)});
        objects
            .push(json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": spec}));
    }
    objects
}

fn annotations(ingress: &Ingress, name: &str) -> Value {
    let mut all = Vec::new();
    if ingress.has_auth {
        all.extend([("auth-type", "basic"), ("auth-secret", name), ("auth-realm", name)]);
    }
    all.extend(ingress.has_body_size.then_some(("proxy-body-size", "8m")));
    all.extend(ingress.use_regex.then_some(("use-regex", "true")));
    all.extend(ingress.rewrite_target.map(|target| ("rewrite-target", target)));
    all.into_iter().map(|(key, value)| (format!("nginx.ingress.kubernetes.io/{key}"), value)).collect()
}
