//! The chart's pre-delete hook. The controller hands every workload back while the hook's pod runs,
//! so the hook itself only waits, and needs no right to write.

use super::finalizer::has_finalizer;
use futures::future::BoxFuture;
use kube::Api;
use kube::api::ListParams;
use kube_api::client::Clients;
use kube_api::client::calls::code;
use kube_api::client::errors::message;
use kube_api::name::name_of;
use kube_api::resource::spec::ScaledService;
use std::time::{Duration, Instant};

/// The hook gives up before Helm's default timeout of 5 minutes, so that the user sees its error.
const WAIT_MAX: Duration = Duration::from_secs(240);
const POLL: Duration = Duration::from_secs(1);
const NAMES_MAX: usize = 20;

/// Resolves once no ScaledService has our finalizer.
///
/// # Errors
/// If there is no client for the cluster, or the wait times out. A timeout says what is left and what to do.
pub fn await_release() -> BoxFuture<'static, Result<(), String>> {
    Box::pin(async move {
        let api = Api::<ScaledService>::all(Clients::in_cluster("--await-release")?.client);
        let began = Instant::now();
        loop {
            let problem = match api.list_metadata(&ListParams::default()).await {
                Err(error) if code(&error) == Some(404) => return Ok(()),
                Err(error) => format!("cannot list the ScaledServices: {}", message(&error)),
                Ok(all) => {
                    let held: Vec<_> = all.iter().filter(|object| has_finalizer(*object)).map(name_of).collect();
                    if held.is_empty() {
                        return Ok(());
                    }
                    let names: Vec<_> = held.iter().take(NAMES_MAX).map(ToString::to_string).collect();
                    format!("{} ScaledServices are not restored yet: {}", held.len(), names.join(", "))
                }
            };
            if began.elapsed() >= WAIT_MAX {
                return Err(format!(
                    "{problem}\nNothing was removed. Check that the autoscalers run, read `kubectl describe scaledservice`, \
                 and run `helm uninstall` again. With --no-hooks their Services would stop working."
                ));
            }
            tokio::time::sleep(POLL).await;
        }
    })
}
