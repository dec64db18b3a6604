//! The annotations of a Service and of its template.

use super::yaml::Field;
use knative::annotations::{Annotations, keys};
use policy::internal::settings::{self, Setting};
use routes::ServiceRules;

pub(super) const LOCAL_COMMAND: &str = "zeroscale.dev/local-command";
pub(super) const SLEEP_AFTER: &str = "zeroscale.dev/sleep-after";
pub(super) const PORT: &str = "zeroscale.dev/port";
pub(super) const HOSTS: &str = "zeroscale.dev/hosts";
const STATIC_RESPONSES: &str = "zeroscale.dev/static-responses";
const WAITING_PAGE: &str = "zeroscale.dev/waiting-page";
const AFFINITY: &str = "zeroscale.dev/affinity";
pub(super) const GUARDS: &str = "zeroscale.dev/guards";
pub(super) const DOZE_WARM: &str = "zeroscale.dev/doze-warm";
pub(super) const WORKER: &str = "zeroscale.dev/worker";
pub(super) const TRIGGERS: &str = "zeroscale.dev/triggers";
pub(super) const NEEDS: &str = "zeroscale.dev/needs";
const OURS: [&str; 12] = [
    LOCAL_COMMAND,
    SLEEP_AFTER,
    DOZE_WARM,
    PORT,
    HOSTS,
    STATIC_RESPONSES,
    WAITING_PAGE,
    AFFINITY,
    GUARDS,
    WORKER,
    TRIGGERS,
    NEEDS,
];
/// Those that mean nothing without requests.
pub(super) const OF_REQUESTS: [&str; 6] = [PORT, HOSTS, STATIC_RESPONSES, WAITING_PAGE, AFFINITY, GUARDS];

const AUTOSCALING: &str = "autoscaling.knative.dev/";

/// The settings that Knative has no annotation or field for.
pub(super) fn own_settings() -> impl Iterator<Item = &'static Setting> {
    settings::ALL.iter().copied().filter(|setting| setting.annotation.starts_with("zeroscale.dev/"))
}

/// Whether an annotation only says how a service scales or sleeps, which its running pods need not know.
pub(super) fn is_about_scaling(key: &str) -> bool {
    let own = [&settings::DOZE, &settings::QUIET_AFTER, &settings::BUSY_CPU, &settings::START_TIMEOUT];
    key.starts_with(AUTOSCALING)
        || [SLEEP_AFTER, DOZE_WARM].contains(&key)
        || own.iter().any(|setting| setting.annotation == key)
}

/// Both places. Ours may be in either, and the template's wins.
pub(super) struct Own<'a> {
    service: Field<'a>,
    template: Field<'a>,
}

impl<'a> Own<'a> {
    /// Reports misspelled and misplaced annotations, which would otherwise do nothing.
    pub(super) fn new(service: Field<'a>, template: Field<'a>) -> Own<'a> {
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
        Own::unchecked(service, template)
    }

    pub(super) fn unchecked(service: Field<'a>, template: Field<'a>) -> Own<'a> {
        Own { service, template }
    }

    pub(super) fn get(&self, key: &str) -> Field<'a> {
        let own = self.template.get(key);
        if own.exists() { own } else { Some(self.service.get(key)).filter(Field::exists).unwrap_or(own) }
    }

    /// Those that belong to the revision rather than to its service.
    pub(super) fn of_revision(&self) -> Annotations {
        let others = self.template.entries().filter(|(key, _)| !OURS.contains(key));
        let ours = own_settings().map(|setting| setting.annotation).chain([SLEEP_AFTER, DOZE_WARM]);
        let all = others.chain(ours.map(|key| (key, self.get(key))));
        all.filter_map(|(key, field)| Some((key.to_owned(), field.text()?.trim().to_owned()))).collect()
    }

    /// The wake rules and affinity, written as for the ingress.
    pub(super) fn rules(&self) -> ServiceRules {
        // `status` is the only number in them.
        let number =
            |key: &str, text: &str| if key == "status" { text.parse::<u16>().ok().map(Into::into) } else { None };
        let rules = ServiceRules {
            static_responses: self.get(STATIC_RESPONSES).embedded(|field| field.typed(number)).unwrap_or_default(),
            waiting_page: self.get(WAITING_PAGE).embedded(|field| field.typed(number)),
            affinity: self.get(AFFINITY).embedded(|field| field.typed(number)),
        };
        if let Err(error) = rules.validate() {
            let keys = [("static", STATIC_RESPONSES), ("waiting", WAITING_PAGE)];
            self.get(keys.iter().find(|(start, _)| error.starts_with(start)).map_or(AFFINITY, |key| key.1))
                .error(error);
        }
        rules
    }
}
