//! Restoring saved state after a restart, and reporting an invalid state file.

use crate::support::{three_pods, write_state};
use autoscaler::scaler::state;
use tests::support::*;

#[tokio::test]
async fn a_new_autoscaler_goes_on_where_the_old_one_ended() {
    let files = PlatformFiles::with("  scale: {target: 10, targetUtilizationPercentage: 100}\n", &three_pods());
    let (id, path) = (fixtures::id("rev"), files.path("state.json"));
    write_state(&path);
    // Twice: what the first one writes when it ends is of use too.
    for round in 0..2 {
        let autoscaler = AutoscalerProcess::start(&files, &["--state", &path], &[]);
        let admin = autoscaler.port("admin");
        let told = poll(TIMEOUT, async || get(admin, "/status", "").await, |status| status.contains("\"wanted\":3"))
            .await
            .unwrap();
        assert!(told.contains("\"mode\":\"stable\"") && told.contains("\"stable\":25.0"), "{round}: {told}");
        autoscaler.assert_stops().await;
        let left = state::read(path.as_ref()).unwrap();
        assert_eq!((left[&id].ordered, left[&id].status.desired), (Some(3), 3));
    }

    std::fs::write(&path, "{\"version\": 1").unwrap();
    let autoscaler = AutoscalerProcess::start(&files, &["--state", &path], &[]);
    autoscaler.port("admin");
    autoscaler.logged("invalid state file").await;
    // It writes a good one at its end.
    autoscaler.assert_stops().await;
    assert!(state::read(path.as_ref()).is_ok());
}

#[tokio::test]
async fn a_state_folder_that_is_unusable_or_deleted_recovers() {
    let files = PlatformFiles::with("", &three_pods());
    let (folder, path) = (files.path("state"), files.path("state/file"));
    std::fs::write(&folder, "no folder can be made here").unwrap();
    let autoscaler = AutoscalerProcess::start(&files, &["--state", &path], &[]);
    let admin = autoscaler.port("admin");
    let status = async || get(admin, "/status", "").await;
    poll(TIMEOUT, status, |status| status.contains("\"state_error\":\"cannot save")).await.unwrap();
    std::fs::remove_file(&folder).unwrap();
    poll(TIMEOUT, status, |status| !status.contains("state_error")).await.unwrap();
    std::fs::remove_dir_all(&folder).unwrap();
    until("the files are back", || state::read(path.as_ref()).is_ok() && state::history_of(path.as_ref()).exists())
        .await;
}
