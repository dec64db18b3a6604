//! Reads the settings that an entry of `apps` and a container's labels have in common. Each is a key with its
//! name in the table of settings.

use super::annotations::{self, Own, SLEEP_AFTER, WORKER};
use super::defaults::Defaults;
use super::probe::Probe;
use super::template::{self, Start, Template};
use super::yaml::{self, Field};
use knative::annotations::metric;
use model::quantity;
use model::settings::{self, Given, Kind, MAX_SCALE, METRIC, Platform, TARGET};

const READINESS_PATH: &str = "readiness-path";
const APP_PROTOCOL: &str = "app-protocol";
const CPU_REQUEST: &str = "cpu-request";
pub(super) const MEMORY_REQUEST: &str = "memory-request";

/// The keys of both forms.
pub(super) fn keys() -> impl Iterator<Item = &'static str> {
    let settings = settings::ALL.iter().map(|setting| setting.name);
    settings.chain(annotations::short_names()).chain([READINESS_PATH, APP_PROTOCOL, CPU_REQUEST, MEMORY_REQUEST])
}

/// A template without a command. With `one_pod`, which says why, the service cannot have more.
pub(super) fn template(own: &Own<'_>, defaults: &Defaults, one_pod: Option<&str>) -> Template {
    let mut template = Template {
        concurrency: defaults.concurrency(),
        worker: yaml::boolean(&own.get(WORKER)).unwrap_or(false),
        h2c: protocol(&own.get(APP_PROTOCOL)),
        millicores: template::thousandths(&own.get(CPU_REQUEST)),
        probe: Probe::of_path(&own.get(READINESS_PATH)),
        start: Some(Start::default()),
        ..Template::default()
    };
    if let Some(text) = text_or_list(&own.get(SLEEP_AFTER)) {
        template.annotations.insert(SLEEP_AFTER.to_owned(), text);
    }
    let mut given = given(own, &mut template);
    if let Some(reason) = one_pod {
        if given.get(&MAX_SCALE).is_some_and(|pods| pods.number() != 1.0) {
            own.get(MAX_SCALE.name).error(format_args!("must be 1, because {reason}"));
        }
        given.set(&MAX_SCALE, 1);
    }
    for setting in settings::ALL {
        if let Some(value) = given.get(setting) {
            template.store(setting, setting.text(value));
        }
    }
    check(own, &given, &template, defaults);
    template
}

/// The values that are valid by themselves.
fn given(own: &Own<'_>, template: &mut Template) -> Given {
    let mut given = Given::default();
    let metric = own.get(METRIC.name).text().map(|text| text.trim().to_ascii_lowercase());
    for setting in settings::ALL {
        let field = own.get(setting.name);
        let text = match setting.kind {
            Kind::List { .. } => text_or_list(&field),
            _ => field.text().map(|text| text.trim().to_owned()),
        };
        let Some(text) = text.as_deref() else { continue };
        let amount = if **setting == TARGET { amount(own, text, metric.as_deref(), template) } else { None };
        given.read(setting, amount.as_deref().unwrap_or(text));
    }
    // The table has only the metrics of requests. The target of a resource is no number of requests.
    if let Some(resource) = metric.filter(|metric| [metric::CPU, metric::MEMORY].contains(&metric.as_str())) {
        template.store(&METRIC, resource);
        given.remove(&METRIC);
    }
    for problem in given.check() {
        own.get(problem.setting.name).error(problem.message(|bound| bound.name.to_owned()));
        given.remove(problem.setting);
    }
    given
}

/// A field's text, or the items of its list with spaces between them.
fn text_or_list(field: &Field<'_>) -> Option<String> {
    let text = if field.is_list() { yaml::texts(field).join(" ") } else { field.text()?.to_owned() };
    Some(text.trim().to_owned())
}

/// A resource's target with a unit, as the plain number of a Knative Service: a percentage of the CPU request, or MiB.
fn amount(own: &Own<'_>, text: &str, metric: Option<&str>, template: &Template) -> Option<String> {
    const MIB: f64 = 1_048_576.0;
    if text.parse::<f64>().is_ok() {
        return None;
    }
    let percent = text.ends_with('%').then(|| model::percent::parse(text).ok()).flatten();
    let number = match (metric?, percent) {
        (metric::CPU, Some(percent)) => percent,
        (metric::CPU, None) => quantity::parse(text)? * 100_000.0 / template.millicores.unwrap_or(1000) as f64,
        (metric::MEMORY, Some(percent)) => quantity::parse(own.get(MEMORY_REQUEST).text()?)? * percent / 100.0 / MIB,
        // Docker's `512m` would be half a byte.
        (metric::MEMORY, None) => quantity::parse(text).filter(|bytes| *bytes >= 1e6)? / MIB,
        _ => return None,
    };
    Some(number.to_string())
}

/// Reports a value that is above another, or above a flag's.
fn check(own: &Own<'_>, given: &Given, template: &Template, defaults: &Defaults) {
    let mut all = defaults.settings_for(template);
    all.extend(given);
    // `revision::check` compares the target, as only it knows the metric.
    all.remove(&TARGET);
    let (_, problems) = all.resolve("", Platform::Local);
    for problem in problems.iter().filter(|problem| given.get(problem.setting).is_some()) {
        own.get(problem.setting.name).error(problem.message(|bound| bound.name.to_owned()));
    }
}

fn protocol(field: &Field<'_>) -> Option<bool> {
    match field.text()?.trim() {
        "auto" => None,
        "http1" => Some(false),
        "h2c" => Some(true),
        other => field.invalid(format_args!("{other:?} is not auto, http1 or h2c")),
    }
}
