//! An activator in a process of its own, for tests (see `tests::support::front`).

use std::process::ExitCode;

fn main() -> ExitCode {
    tests::support::front::program::main(std::env::args().skip(1))
}
