//! An app for uploads and streams in both HTTP versions (see `tests::support::streamapp`).

fn main() -> anyhow::Result<()> {
    tests::support::runtime().block_on(tests::support::streamapp::run())
}
