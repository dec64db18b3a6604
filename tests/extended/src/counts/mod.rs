//! The user-space instructions of a request, and the cache lines that they lie in, counted by valgrind's callgrind.
//! Unlike CPU time they barely change on a busy machine, so CI can check them against a budget.

mod budget;
mod profile;
mod proxy;
mod traffic;
mod workload;

pub use budget::{Budget, TOLERANCE, Verdict};
pub use profile::Counts;
pub use workload::{WORKLOADS, Workload};

use anyhow::Context;
use std::path::Path;
use std::time::Duration;
use traffic::{App, Client};

/// Uncounted requests, which open connections and fill the buffer pools.
const WARM_UP: u64 = 200;
const TIMEOUT: Duration = Duration::from_secs(120);

/// The counts of the proxy in the folder `programs`. Leaves
/// callgrind's profile in `profiles`, as `NAME.1`.
///
/// # Errors
/// If the proxy does not start or a request fails.
pub async fn count(workload: &Workload, programs: &Path, profiles: &Path) -> anyhow::Result<Counts> {
    let counting = async {
        let app = App::start(workload).await;
        let proxy = workload.proxy.start(programs, &app.addresses, &profiles.join(workload.name)).await?;
        let mut client = Client::connect(workload, &proxy, app).await?;
        client.send(WARM_UP.max(2 * workload.pods as u64)).await?;
        proxy.profile(client.send(workload.counted)).await
    };
    let profile = tokio::time::timeout(TIMEOUT, counting).await.context(workload.name)?.context(workload.name)?;
    Counts::of(&profile, workload.counted).context("callgrind's profile has no total")
}
