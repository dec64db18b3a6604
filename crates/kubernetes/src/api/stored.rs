//! A ScaledService as the API server stores it. Its settings are read by their paths in the table of
//! settings, so a new one needs no field in the released [`ScaledServiceSpec`].

use super::{AddedSpec, AddedStatus, ScaledService, ScaledServiceSpec, ScaledServiceStatus};
use kube::api::{ObjectMeta, TypeMeta};
use policy::internal::doze;
use policy::internal::settings::{self, Given, Kind, Platform};
use schemars::Schema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(kube::Resource, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[resource(inherit = ScaledService)]
pub(crate) struct Stored {
    #[serde(flatten)]
    pub(crate) types: Option<TypeMeta>,
    pub(crate) metadata: ObjectMeta,
    pub(crate) spec: StoredSpec,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) status: Option<StoredStatus>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct StoredStatus {
    #[serde(flatten)]
    pub(crate) fields: ScaledServiceStatus,
    #[serde(flatten)]
    pub(crate) added: AddedStatus,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "Value")]
pub(crate) struct StoredSpec {
    #[serde(flatten)]
    pub(crate) fields: ScaledServiceSpec,
    #[serde(flatten)]
    pub(crate) added: AddedSpec,
    #[serde(skip)]
    pub(super) given: Given,
    #[serde(skip)]
    pub(super) doze_warm: Vec<String>,
}

impl TryFrom<Value> for StoredSpec {
    type Error = serde_json::Error;

    fn try_from(spec: Value) -> Result<StoredSpec, serde_json::Error> {
        let fields = ScaledServiceSpec::deserialize(&spec)?;
        let mut given = Given::default();
        // A target for CPU or memory belongs to the signals, and concurrency still decides the request path.
        let by_resource = matches!(fields.scaling.metric, super::Metric::Cpu | super::Metric::Memory);
        for setting in settings::ALL.iter().filter(|setting| !setting.resource.is_empty()) {
            match setting.resource.split('.').fold(&spec, |parent, key| &parent[key]) {
                Value::Null => {}
                _ if by_resource && [&settings::METRIC, &settings::TARGET].contains(setting) => {}
                Value::String(text) => given.read(setting, text),
                number => given.read(setting, &number.to_string()),
            }
        }
        let doze_warm = Option::deserialize(&spec["scaling"]["doze"]["warm"])?.unwrap_or_default();
        Ok(StoredSpec { fields, added: AddedSpec::deserialize(&spec)?, given, doze_warm })
    }
}

/// Adds to the spec's schema what it lacks of the table of settings.
pub(super) fn add_settings(spec: &mut Schema) {
    let mut root = Value::from(std::mem::take(spec));
    root["properties"]["scaling"]["properties"]["doze"] = json!({
        "description": "Keeps the last pod of an idle service, with its memory paged out and its requests lowered.",
        "type": "object",
        "required": ["for"],
        "properties": {"warm": {
            "description": "Paths to GET once the pod is paged out, so that they stay fast. Default: the readiness probe's.",
            "type": "array",
            "maxItems": doze::WARM_PATHS_MAX,
            "items": {"type": "string", "maxLength": doze::WARM_PATH_BYTES_MAX, "pattern": "^/"},
        }},
    });
    for setting in settings::ALL.iter().filter(|setting| !setting.resource.is_empty()) {
        let least = *setting.range.start();
        let most = setting.range.end().min(1e9);
        let Value::Object(mut row) = (match setting.kind {
            Kind::Count => json!({"type": "integer", "minimum": least, "maximum": most}),
            Kind::Number | Kind::Percent => json!({"type": "number", "minimum": least, "maximum": most}),
            Kind::Duration => json!({"type": "string", "maxLength": 32, "pattern": super::spec::DURATION}),
            Kind::Choice(["false", "true"]) => json!({"type": "boolean"}),
            Kind::Choice(words) => json!({"type": "string", "enum": words}),
        }) else {
            continue;
        };
        row.insert("description".into(), format!("{}.", setting.help).into());
        if setting.fixed_default(Platform::Kubernetes).is_some() && **setting != settings::DOZE {
            let text = setting.default_text(Platform::Kubernetes);
            row.insert("default".into(), text.parse().unwrap_or_else(|_| text.into()));
        }
        let field = setting.resource.split('.').fold(&mut root, |parent, key| &mut parent["properties"][key]);
        row.into_iter().for_each(|(key, value)| {
            field[&key] = Some(field[&key].take()).filter(|own| !own.is_null()).unwrap_or(value)
        });
    }
    *spec = root.try_into().unwrap_or_default();
}
