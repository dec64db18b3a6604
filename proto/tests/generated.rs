//! The committed code matches the `.proto` files. `UPDATE_GENERATED=1` rewrites it.

use std::fs;
use tonic_prost_build::{Builder, configure};

fn check(builder: Builder, committed: &str) {
    let out = tempfile::tempdir().unwrap();
    let descriptors = protox::compile(["zeroscale/v1/readiness.proto"], ["."]).unwrap();
    builder.build_client(false).out_dir(out.path()).compile_fds(descriptors).unwrap();
    let generated = fs::read_to_string(out.path().join("zeroscale.v1.rs")).unwrap();
    if std::env::var_os("UPDATE_GENERATED").is_some() {
        fs::write(committed, &generated).unwrap();
    }
    assert_eq!(fs::read_to_string(committed).unwrap(), generated, "{committed} is stale; set UPDATE_GENERATED=1");
}

#[test]
fn messages_are_current() {
    check(configure().build_server(false), "src/generated/readiness.rs");
}

/// The server lives in another crate, because the sidecar must not link tonic.
#[test]
fn server_is_current() {
    let builder = configure().extern_path(".zeroscale.v1", "::proto::readiness");
    check(builder, "../crates/kubernetes/src/generated/readiness.rs");
}
