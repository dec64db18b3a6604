//! The app that `zeroscale` serves in tests (see `tests::support::testapp`).

use std::process::ExitCode;

fn main() -> ExitCode {
    // Before anything else: what follows is the app's own start.
    let born = [tests::support::testapp::process_made_ns(), tests::support::testapp::monotonic_ns()];
    tests::support::testapp::main(born, std::env::args_os().skip(1))
}
