//! The reaper, by its released path.

fn main() -> std::process::ExitCode {
    platform::process::reaper::serve()
}
