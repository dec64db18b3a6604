//! Links the unwinder statically, so that the sidecar needs only the C library.
//! See `docs/internals/decisions.md#linking-the-sidecar`.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_ENV").is_ok_and(|env| env == "gnu") {
        println!("cargo::rustc-link-lib=static:-bundle=gcc_eh");
    }
}
