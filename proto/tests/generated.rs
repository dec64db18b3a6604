//! The committed code matches the `.proto` files. `UPDATE_GENERATED=1` rewrites it.

use std::fs;
use tonic_prost_build::{Builder, configure};

const EXTERNAL_SCALER: &str = "externalscaler/externalscaler.proto";
const READINESS: &str = "zeroscale/v1/readiness.proto";
const STATS: &str = "zeroscale/v1/stats.proto";

fn messages() -> Builder {
    configure().build_client(false).build_server(false).build_transport(false)
}

fn check(builder: Builder, source: &str, committed: &str) {
    let out = tempfile::tempdir().unwrap();
    let descriptors = protox::compile([source], ["."]).unwrap();
    let file = format!("{}.rs", descriptors.file.last().unwrap().package());
    builder.out_dir(out.path()).compile_fds(descriptors).unwrap();
    let generated = fs::read_to_string(out.path().join(file)).unwrap();
    if std::env::var_os("UPDATE_GENERATED").is_some() {
        fs::write(committed, &generated).unwrap();
    }
    assert_eq!(fs::read_to_string(committed).unwrap(), generated, "{committed} is stale; set UPDATE_GENERATED=1");
}

#[test]
fn messages_are_current() {
    check(messages(), READINESS, "src/generated/readiness.rs");
    check(messages().extern_path(".metrics", "crate::stats"), STATS, "src/generated/report.rs");
    check(messages(), "zeroscale/v1/responses.proto", "src/generated/responses.rs");
    check(messages(), "zeroscale/v1/balance.proto", "src/generated/balance.rs");
    check(messages(), "metrics/stat.proto", "src/generated/stats.rs");
    check(messages(), "grpc/health/v1/health.proto", "src/generated/health.rs");
    check(messages(), EXTERNAL_SCALER, "src/generated/externalscaler.rs");
}

/// Servers and clients live in other crates, because the sidecar must not link tonic.
#[test]
fn server_is_current() {
    let builder = messages().build_server(true).extern_path(".zeroscale.v1", "::proto::readiness");
    check(builder, READINESS, "../crates/kube/kube-watch/src/generated/readiness.rs");
}

#[test]
fn client_is_current() {
    let builder = messages()
        .build_client(true)
        .extern_path(".zeroscale.v1", "::proto::report")
        .extern_path(".metrics", "::proto::stats");
    check(builder, STATS, "../activator/src/stats/grpc/generated.rs");
}

#[test]
fn external_scaler_is_current() {
    let builder =
        messages().build_client(true).build_server(true).extern_path(".externalscaler", "::proto::externalscaler");
    check(builder, EXTERNAL_SCALER, "../crates/platform/triggers/src/generated/externalscaler.rs");
}
