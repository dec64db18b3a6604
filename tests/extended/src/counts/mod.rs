//! User-space instructions per request, counted by valgrind's callgrind. Unlike
//! CPU time they barely change on a busy machine, so CI can check them against
//! a budget.

mod budget;
mod proxy;
mod traffic;
mod workload;

pub use budget::{Budget, TOLERANCE, Verdict};
pub use workload::{WORKLOADS, Workload};

use anyhow::Context;
use std::path::Path;
use std::time::Duration;
use traffic::{App, Client};

/// Uncounted requests, which open connections and fill the buffer pools.
const WARM_UP: u64 = 200;
const TIMEOUT: Duration = Duration::from_secs(120);

/// Instructions per request of the proxy in the folder `programs`. Leaves
/// callgrind's profile in `profiles`, as `NAME.1`.
///
/// # Errors
/// If the proxy does not start or a request fails.
pub async fn count(workload: &Workload, programs: &Path, profiles: &Path) -> anyhow::Result<u64> {
    let counting = async {
        let app = App::start(workload).await;
        let proxy = workload.proxy.start(programs, &app.addresses, &profiles.join(workload.name)).await?;
        let mut client = Client::connect(workload, &proxy, app).await?;
        client.send(WARM_UP.max(2 * workload.pods as u64)).await?;
        proxy.count(client.send(workload.counted)).await
    };
    let total = tokio::time::timeout(TIMEOUT, counting).await.context(workload.name)?.context(workload.name)?;
    Ok(total / workload.counted)
}
