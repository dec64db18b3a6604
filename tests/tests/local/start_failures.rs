//! Apps that fail to start: the `start-failures` campaign.

use std::time::Duration;
use tests::scenarios::local::start_failures::{crashes, missing_command, never_opens};

#[tokio::test]
async fn a_missing_command_is_reported_immediately_and_used_once_it_exists() {
    missing_command().await.unwrap().assert();
}

#[tokio::test]
async fn three_crashes_are_reported_with_the_apps_output_until_it_is_fixed() {
    crashes().await.unwrap().assert();
}

#[tokio::test]
async fn a_port_that_never_opens_is_reported_at_the_start_timeout_until_it_does() {
    never_opens(Duration::from_secs(1)).await.unwrap().assert();
}
