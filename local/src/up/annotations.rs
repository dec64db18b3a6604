//! A service's own settings: the annotations of a Knative Service, and the keys and labels that stand for them.

use super::yaml::{self, Field};
use knative::annotations::{Annotations, keys};
use model::settings::{self, Setting};
use routes::service::{ServiceRules, WaitingPage};
use supervisor::config::Form;

pub(super) const PREFIX: &str = "zeroscale.dev/";
pub(super) const LOCAL_COMMAND: &str = "zeroscale.dev/local-command";
pub(super) const SLEEP_AFTER: &str = "zeroscale.dev/sleep-after";
pub(super) const PORT: &str = "zeroscale.dev/port";
pub(super) const HOSTS: &str = "zeroscale.dev/hosts";
pub(super) const REWRITE: &str = "zeroscale.dev/rewrite";
const STATIC_RESPONSES: &str = "zeroscale.dev/static-responses";
const WAITING_PAGE: &str = "zeroscale.dev/waiting-page";
const AFFINITY: &str = "zeroscale.dev/affinity";
pub(super) const GUARDS: &str = "zeroscale.dev/guards";
pub(super) const WORKER: &str = "zeroscale.dev/worker";
pub(super) const TRIGGERS: &str = "zeroscale.dev/triggers";
pub(super) const NEEDS: &str = "zeroscale.dev/needs";
const OURS: [&str; 12] = [
    LOCAL_COMMAND,
    SLEEP_AFTER,
    PORT,
    HOSTS,
    REWRITE,
    STATIC_RESPONSES,
    WAITING_PAGE,
    AFFINITY,
    GUARDS,
    WORKER,
    TRIGGERS,
    NEEDS,
];
/// Those that mean nothing without requests.
pub(super) const OF_REQUESTS: [&str; 7] = [PORT, HOSTS, REWRITE, STATIC_RESPONSES, WAITING_PAGE, AFFINITY, GUARDS];

const AUTOSCALING: &str = "autoscaling.knative.dev/";

/// The settings that Knative has no annotation or field for.
pub(super) fn own_settings() -> impl Iterator<Item = &'static Setting> {
    settings::ALL.iter().copied().filter(|setting| setting.annotation.starts_with("zeroscale.dev/"))
}

/// Whether an annotation only says how a service scales or sleeps, which its running pods need not know.
pub(super) fn is_about_scaling(key: &str) -> bool {
    let keeps_pods = settings::ALL.iter().any(|setting| setting.annotation == key && !setting.restarts_pods);
    keeps_pods || key == SLEEP_AFTER || key.starts_with(AUTOSCALING)
}

/// The keys of `apps` for our annotations. A command has a key of its own there.
pub(super) fn short_names() -> impl Iterator<Item = &'static str> {
    OURS.into_iter().filter(|key| *key != LOCAL_COMMAND).filter_map(|key| key.strip_prefix(PREFIX))
}

/// Where a service's settings are written.
pub(super) enum Own<'a> {
    /// Ours may be in either place, and the template's win. The guards of both apply.
    Annotations { service: Field<'a>, template: Field<'a> },
    /// An entry of `apps`.
    Keys(Field<'a>),
    /// A container's labels: the keys of `apps` with [`PREFIX`], or Knative's annotations.
    Labels(Field<'a>),
}

impl<'a> Own<'a> {
    /// Reports misspelled and misplaced annotations, which would otherwise do nothing.
    pub(super) fn of_knative(service: Field<'a>, template: Field<'a>) -> Own<'a> {
        let scaling = || keys::ALL.iter().flat_map(|key| [Some(key.name), key.old]).flatten();
        let ours = || OURS.into_iter().chain(own_settings().map(|setting| setting.annotation));
        for (key, field) in service.entries().chain(template.entries()) {
            if key.starts_with("zeroscale.dev/") && !ours().any(|known| known == key) {
                field.unknown(key, ours());
            } else if key.starts_with(AUTOSCALING) && !scaling().any(|known| known == key) {
                field.unknown(key, scaling());
            } else if key == GUARDS {
                field.required();
            }
        }
        for (_, field) in service.entries().filter(|(key, _)| key.starts_with(AUTOSCALING)) {
            field.error("belongs under spec.template.metadata.annotations");
        }
        Own::Annotations { service, template }
    }

    pub(super) fn form(&self) -> Form {
        match self {
            Own::Annotations { .. } => Form::Knative,
            Own::Keys(_) => Form::Keys,
            Own::Labels(_) => Form::Labels,
        }
    }

    /// Respells the settings that a message names as in a Knative Service.
    pub(super) fn in_own_words(&self, message: String) -> String {
        let form = self.form();
        if form == Form::Knative {
            return message;
        }
        let annotated = settings::ALL.iter().filter(|setting| !setting.annotation.is_empty());
        let mut names = Vec::from_iter(annotated.map(|setting| (setting.annotation, setting.name)));
        names.push(("containerConcurrency", settings::CONCURRENCY.name));
        // One annotation may be the start of another.
        names.sort_by_key(|(annotation, _)| std::cmp::Reverse(annotation.len()));
        names.into_iter().fold(message, |message, (annotation, name)| message.replace(annotation, &form.name(name)))
    }

    /// `key` is an annotation. Outside a Knative Service it may also be a key of `apps`.
    pub(super) fn get(&self, key: &str) -> Field<'a> {
        let setting = || settings::ALL.iter().find(|setting| setting.name == key || setting.annotation == key);
        let short_name = || setting().map_or(key.strip_prefix(PREFIX).unwrap_or(key), |setting| setting.name);
        let first = |preferred: Field<'a>, other: Field<'a>| {
            if other.exists() && !preferred.exists() { other } else { preferred }
        };
        match self {
            Own::Annotations { service, template } => first(template.get(key), service.get(key)),
            Own::Keys(app) => app.get(short_name()),
            Own::Labels(labels) => {
                let annotation = setting().map_or(key, |setting| setting.annotation);
                first(labels.get(&format!("{PREFIX}{}", short_name())), labels.get(annotation))
            }
        }
    }

    /// The annotations that belong to a Knative Service's revision rather than to the service.
    pub(super) fn of_revision(&self) -> Annotations {
        let Own::Annotations { template, .. } = self else { return Annotations::default() };
        let others = template.entries().filter(|(key, _)| !OURS.contains(key));
        let ours = own_settings().map(|setting| setting.annotation).chain([SLEEP_AFTER]);
        let all = others.chain(ours.map(|key| (key, self.get(key))));
        all.filter_map(|(key, field)| Some((key.to_owned(), field.text()?.trim().to_owned()))).collect()
    }

    /// The places where guards may be written, with the one that has the say first.
    pub(super) fn guard_fields(&self) -> Vec<Field<'a>> {
        match self {
            Own::Annotations { service, template } => vec![template.get(GUARDS), service.get(GUARDS)],
            Own::Keys(_) | Own::Labels(_) => vec![self.get(GUARDS)],
        }
    }

    /// The wake rules and affinity, written as for the ingress.
    pub(super) fn rules(&self) -> ServiceRules {
        // `status` is the only number in them.
        let number =
            |key: &str, text: &str| if key == "status" { text.parse::<u16>().ok().map(Into::into) } else { None };
        let flag = |key: &str, text: &str| if key == "sticky" { yaml::truth(text).map(Into::into) } else { None };
        let rules = ServiceRules {
            static_responses: self.get(STATIC_RESPONSES).embedded(|field| field.typed(number)).unwrap_or_default(),
            waiting_page: self.get(WAITING_PAGE).embedded(|field| match field.is_mapping() || field.is_list() {
                true => field.typed(number),
                false => yaml::boolean(field)?.then(WaitingPage::default),
            }),
            affinity: self.get(AFFINITY).embedded(|field| field.typed(flag)),
        };
        let checks = [
            (STATIC_RESPONSES, rules.validate_static_responses()),
            (WAITING_PAGE, rules.validate_waiting_page()),
            (AFFINITY, rules.validate_affinity()),
        ];
        for (key, checked) in checks {
            checked.unwrap_or_else(|error| self.get(key).error(error));
        }
        rules
    }
}
