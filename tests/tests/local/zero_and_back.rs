//! Scaling from zero and back: the `zero-and-back` campaign.

use std::ffi::OsString;
use std::process::Command;
use tests::scenarios::local::zero_and_back;

#[tokio::test]
async fn a_common_server_starts_at_the_first_request_ends_when_idle_and_wakes_again() {
    if Command::new("python3").arg("--version").output().is_err() {
        tests::skip("there is no python3");
        return;
    }
    let command = ["python3", "-m", "http.server", "{port}"].map(OsString::from);
    zero_and_back::run(&command, 2).await.unwrap().assert();
}
