//! Zeroscale's own Deployments, which have the chart's values.

use super::reader::Reader;
use crate::config::Config;
use kube_api::names;
use model::compat::Compat;
use runtime::config::env::Env;
use serde_json::Value;

pub(super) struct Installation {
    pub(super) namespace: String,
    /// `None` if the user may not read them.
    pub(super) deployments: Option<Vec<Value>>,
}

impl Installation {
    pub(super) async fn read(reader: &Reader, namespace: &str) -> Result<Installation, String> {
        let deployments = reader.list(&format!("/apis/apps/v1/namespaces/{namespace}/deployments")).await?;
        Ok(Installation { namespace: namespace.to_owned(), deployments })
    }

    pub(super) fn deployment(&self, name: &str) -> Option<&Value> {
        self.deployments.iter().flatten().find(|deployment| deployment["metadata"]["name"] == name)
    }

    /// The autoscaler's variables. There are none before the install, which gives the chart's defaults.
    pub(super) fn env(&self) -> Env {
        let pod = self.deployment(names::AUTOSCALER).map(|deployment| &deployment["spec"]["template"]["spec"]);
        let variables = pod.and_then(|pod| pod["containers"][0]["env"].as_array()).into_iter().flatten();
        Env::new(
            variables
                .filter_map(|variable| Some((variable["name"].as_str()?.into(), variable["value"].as_str()?.into()))),
        )
    }

    pub(super) fn config(&self) -> Config {
        let mut env = self.env();
        let compat: Compat = env.own("ZEROSCALE_COMPAT", str::parse).unwrap_or_default();
        let config = Config::read(&mut env, compat);
        // The chart copies NetworkPolicies by default.
        if self.deployment(names::AUTOSCALER).is_none() {
            Config { callers: Some(Vec::new()), ..config }
        } else {
            config
        }
    }
}
