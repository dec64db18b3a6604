//! The schema of the snapshot file.

use routes::service::{Affinity, StaticResponse, WaitingPage};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct File {
    /// `None` if the key is missing, which only a file with `ingress` may do.
    #[serde(default, deserialize_with = "present")]
    pub(super) revisions: Option<Vec<Revision>>,
    /// Parsed separately, as an [`IngressFile`].
    pub(super) ingress: Option<IgnoredAny>,
}

#[derive(Debug, Deserialize)]
pub(super) struct IngressFile {
    pub(super) ingress: crate::ingress::Section,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Revision {
    pub(super) name: String,
    pub(super) service: Option<String>,
    pub(super) configuration: Option<String>,
    #[serde(default, deserialize_with = "or_default")]
    pub(super) hosts: Vec<String>,
    #[serde(default, deserialize_with = "or_default")]
    pub(super) fallback: bool,
    pub(super) container_concurrency: Option<String>,
    #[serde(default, deserialize_with = "or_default")]
    pub(super) path: Path,
    #[serde(default, deserialize_with = "or_default")]
    pub(super) timeouts: Section,
    #[serde(default, deserialize_with = "or_default")]
    pub(super) scale: Section,
    pub(super) trouble: Option<StartFailure>,
    #[serde(default, deserialize_with = "or_default")]
    pub(super) without_room: u32,
    pub(super) private_service: Option<Address>,
    #[serde(default, deserialize_with = "or_default")]
    pub(super) activators: Vec<IpAddr>,
    pub(super) trust_probe: Option<bool>,
    #[serde(default, deserialize_with = "or_default")]
    pub(super) pods: Vec<Pod>,
    #[serde(default, deserialize_with = "or_default")]
    pub(super) static_responses: Vec<StaticResponse>,
    pub(super) waiting_page: Option<WaitingPage>,
    pub(super) affinity: Option<Affinity>,
}

/// Values by key. The table of settings has their names and types.
pub(super) type Section = BTreeMap<String, Option<String>>;

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Path {
    #[default]
    #[serde(alias = "Activator")]
    Activator,
    #[serde(alias = "Direct")]
    Direct,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct StartFailure {
    pub(super) reason: TroubleReason,
    pub(super) text: String,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum TroubleReason {
    StartFailed,
    StartTimeout,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Pod {
    pub(super) name: String,
    pub(super) address: Address,
    #[serde(default, deserialize_with = "or_default")]
    pub(super) phase: Phase,
    pub(super) start_took: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Phase {
    #[serde(alias = "Starting")]
    Starting,
    #[default]
    #[serde(alias = "Ready")]
    Ready,
    #[serde(alias = "Terminating")]
    Terminating,
}

/// A key without a value gets its default. A script that loops over no pods writes such a key.
pub(super) fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(value: D) -> Result<T, D::Error> {
    Option::deserialize(value).map(Option::unwrap_or_default)
}

fn present<'de, D: Deserializer<'de>>(value: D) -> Result<Option<Vec<Revision>>, D::Error> {
    or_default(value).map(Some)
}

/// `IP:PORT` or `localhost:PORT`. Other names are refused, because their addresses
/// could change while the file stays the same.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Address(pub(super) SocketAddr);

impl TryFrom<String> for Address {
    type Error = String;

    fn try_from(text: String) -> Result<Address, String> {
        let bare = text.trim().trim_start_matches("http://").trim_end_matches('/').to_ascii_lowercase();
        let address = bare.replace("localhost:", "127.0.0.1:").parse();
        address.map(Address).map_err(|_| format!("the address `{text}` is neither IP:PORT nor localhost:PORT"))
    }
}
