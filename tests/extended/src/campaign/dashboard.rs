//! The speed of the dashboard's page in Chromium.

use super::{Arguments, Failure, Tally};
use std::io::{self, Write};
use std::process::Command;
use tests::support::{binaries, repository};

pub(super) const ABOUT: &str = "how soon the dashboard's page paints, filters and shows a change, with 4 and 1,000 services; needs Chromium and npm";

pub(super) fn run(arguments: Arguments, out: &mut dyn Write) -> Result<Tally, Failure> {
    arguments.finish()?;
    let zeroscale = binaries::zeroscale().map_err(io::Error::other)?;
    let testapp = binaries::testapp().map_err(io::Error::other)?;
    let mut tally = Tally::default();
    for script in ["live", "scale"] {
        writeln!(out, "== {script}")?;
        let mut command = Command::new(repository().join("crates/tools/dashboard/web/run"));
        command.args(["test", script]).args([&zeroscale, &testapp]).arg("--goals");
        tally.count(command.status()?.success());
    }
    Ok(tally)
}
