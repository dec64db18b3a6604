//! Finds what ingress-nginx does for an Ingress without being asked there: by default, or by its ConfigMap.

use super::report::Findings;
use super::{class_of, is_ingress, kind_of, load, name_of};
use crate::annotations::reader::{PREFIX, flag};
use crate::hosts::SecretHosts;
use crate::id::{Id, Kind};
use crate::table::Table;
use crate::{ListenerId, Options, Problem, Reason};
use kube_api::names::INGRESS_CLASS;
use routes::Host;
use routes::guards::HttpsRedirect;
use serde_json::Value;
use std::collections::BTreeSet;

const ALLOW_LISTS: &[&str] = &["allowlist-source-range", "whitelist-source-range"];
/// The ConfigMap's keys that may keep clients out, each with the annotations that replace it for one Ingress.
const ACCESS_KEYS: [(&str, &[&str]); 12] = [
    ("allowlist-source-range", ALLOW_LISTS),
    ("block-cidrs", &[]),
    ("block-referers", &[]),
    ("block-user-agents", &[]),
    ("denylist-source-range", &["denylist-source-range"]),
    ("enable-modsecurity", &["enable-modsecurity"]),
    ("global-auth-url", &["auth-url", "enable-global-auth"]),
    ("http-snippet", &[]),
    ("location-snippet", &[]),
    ("plugins", &[]),
    ("server-snippet", &[]),
    ("whitelist-source-range", ALLOW_LISTS),
];

/// Whether the object is, or seems to be, the ConfigMap of ingress-nginx.
pub(super) fn is_config_map(object: &Value) -> bool {
    let app = object["metadata"]["labels"]["app.kubernetes.io/name"].as_str().unwrap_or_default();
    let name = name_of(object).name;
    let is_of_nginx = app.ends_with("ingress-nginx") || name.ends_with("ingress-nginx-controller");
    let has_check = || ACCESS_KEYS.iter().any(|(key, _)| setting(object, key).is_some());
    // Other distributions and a second controller have other names, so a looser match counts if it has an access key.
    let seems_of_nginx = (app.contains("nginx") || name.contains("nginx")) && has_check();
    kind_of(object) == "ConfigMap" && (is_of_nginx || seems_of_nginx)
}

/// Whether the ConfigMap makes ingress-nginx trust a load balancer's `X-Forwarded-For`, and yet send apps one address.
pub(super) fn shortens_forwarded_for(object: &Value) -> bool {
    let is_on = |key| setting(object, key).is_some_and(|value| flag(&value) == Ok(true));
    is_config_map(object) && is_on("use-forwarded-headers") && !is_on("compute-full-forwarded-for")
}

/// Adds a finding for each Ingress whose redirect to HTTPS would change, or that would lose an access check.
pub(super) fn compare(objects: &[Value], ours: &Table, options: Options, findings: &mut Findings) {
    let config_maps: Vec<_> = objects.iter().filter(|object| is_config_map(object)).collect();
    let ingresses: Vec<_> = objects.iter().filter(|object| is_ingress(object)).collect();
    let theirs = as_in_nginx(&ingresses, &config_maps);
    let [ours, theirs] = [ours, &theirs].map(Redirects::new);
    // Without the ConfigMap, an Ingress that opts out of a global login is the only sign of one.
    let opting_out =
        ingresses.iter().find(|ingress| annotation(ingress, "enable-global-auth").map(flag) == Some(Ok(false)));

    for ingress in &ingresses {
        let id = Kind::Ingress.id(&name_of(ingress));
        findings.add(&id, redirect_difference(&id, &ours, &theirs, options));
        for config_map in &config_maps {
            findings.add(&id, lost_checks(ingress, config_map));
        }
        if let Some(other) = opting_out
            && config_maps.is_empty()
            && !has_any(ingress, &["auth-url", "enable-global-auth"])
        {
            let sign = format!("Ingress {} opts out of a global-auth-url", name_of(other));
            findings.add(
                &id,
                [Problem::new(Reason::GuardsIgnored, format!("{sign}, which this one would lose; add auth-url"))],
            );
        }
    }
}

/// Returns a note on the hosts that only the chart's default redirects to HTTPS. It is for the Ingresses of our class,
/// because ingress-nginx has the same default.
pub(super) fn unasked_redirects(objects: &[Value], table: &Table, options: Options) -> Option<String> {
    let own = objects.iter().filter(|object| is_ingress(object) && class_of(object) == Some(INGRESS_CLASS));
    let ids = Vec::from_iter(own.map(|ingress| Kind::Ingress.id(&name_of(ingress))));
    if ids.is_empty() || !options.redirects_to_https {
        return None;
    }
    let (sources, _) = load::load(objects, Options { redirects_to_https: false, ..options });
    let without_default = load::translate(&sources);
    let [all, asked] = [table, &without_default].map(Redirects::new);
    let host = ids.iter().find_map(|id| all.hosts_of(id).difference(&asked.hosts_of(id)).next().copied())?;
    Some(format!(
        "A host under tls, such as {host}, redirects to HTTPS. If a load balancer ends TLS, list it in the chart value \
         ingress.trustedProxies. To serve both, set ingress.httpsRedirect=false."
    ))
}

fn annotation<'a>(ingress: &'a Value, name: &str) -> Option<&'a str> {
    ingress["metadata"]["annotations"][format!("{PREFIX}{name}")].as_str().filter(|value| !value.is_empty())
}

fn has_any(ingress: &Value, annotations: &[&str]) -> bool {
    annotations.iter().any(|name| annotation(ingress, name).is_some())
}

/// Returns a key's value as text. Manifests often leave out the quotes around `true`.
fn setting(config_map: &Value, key: &str) -> Option<String> {
    let value = &config_map["data"][key];
    let text = value.as_str().map_or_else(|| value.to_string(), |text| text.trim().to_owned());
    (!value.is_null() && !text.is_empty()).then_some(text)
}

fn lost_checks(ingress: &Value, config_map: &Value) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (key, replacements) in ACCESS_KEYS {
        let is_on = setting(config_map, key).is_some_and(|value| flag(&value) != Ok(false));
        if is_on && !has_any(ingress, replacements) {
            let place = format!("{key} in ConfigMap {}", name_of(config_map));
            let message = format!("{place} would keep nobody out; Zeroscale reads access checks only from the Ingress");
            problems.push(Problem::new(Reason::GuardsIgnored, message));
        }
    }
    problems
}

/// Translates the Ingresses with ingress-nginx's redirects: its default, and the ConfigMap's keys as annotations.
fn as_in_nginx(ingresses: &[&Value], config_maps: &[&Value]) -> Table {
    let mut ingresses = Vec::from_iter(ingresses.iter().copied().cloned());
    for key in ["force-ssl-redirect", "ssl-redirect"] {
        let Some(value) = config_maps.iter().find_map(|config_map| setting(config_map, key)) else { continue };
        let default = serde_json::json!({"metadata": {"annotations": {format!("{PREFIX}{key}"): value}}});
        for ingress in ingresses.iter_mut().filter(|ingress| annotation(ingress, key).is_none()) {
            json_patch::merge(ingress, &default);
        }
    }
    let (sources, _) = load::load(&ingresses, Options::default());
    load::translate(&sources)
}

fn redirect_difference(id: &Id, ours: &Redirects<'_>, theirs: &Redirects<'_>, options: Options) -> Option<Problem> {
    let by_us = ours.hosts_of(id);
    let by_nginx = theirs.hosts_of(id);
    let message = if let Some(host) = by_nginx.difference(&by_us).next() {
        let remedy = if options.redirects_to_https {
            "add the annotation force-ssl-redirect"
        } else {
            "leave the chart value ingress.httpsRedirect on"
        };
        format!("ingress-nginx redirects {host} to HTTPS, and Zeroscale would serve it in clear text; {remedy}")
    } else {
        let host = by_us.difference(&by_nginx).next()?;
        format!("Zeroscale would redirect {host} to HTTPS, and ingress-nginx does not; set ssl-redirect to \"false\"")
    };
    Some(Problem::new(Reason::RedirectDiffers, message))
}

/// The redirects to HTTPS of one translation.
struct Redirects<'t> {
    table: &'t Table,
    secret_hosts: SecretHosts<'t>,
}

impl<'t> Redirects<'t> {
    fn new(table: &'t Table) -> Redirects<'t> {
        Redirects { table, secret_hosts: SecretHosts::new(table.routes().map(|(_, route)| route)) }
    }

    /// Returns the hosts on which a path of the Ingress redirects to HTTPS.
    fn hosts_of(&self, id: &Id) -> BTreeSet<&'t Host> {
        let mut hosts = BTreeSet::new();
        let Some(ingress) = self.table.route(id) else { return hosts };
        for place in ingress.served.placements.iter().filter(|place| place.listener == ListenerId::Ingress) {
            let written_rules = place.route.rules.iter().filter(|rule| !rule.is_default);
            let mut open_guards = written_rules.filter_map(|rule| rule.guards.as_ref()).filter(|guards| !guards.closed);
            let redirects = open_guards.any(|guards| match guards.https_redirect {
                Some(HttpsRedirect::Always | HttpsRedirect::ExceptChallenges) => true,
                Some(HttpsRedirect::WithCertificate) => self.secret_hosts.cover(&place.host),
                Some(HttpsRedirect::Never) | None => false,
            });
            if redirects {
                hosts.insert(&place.host);
            }
        }
        hosts
    }
}
