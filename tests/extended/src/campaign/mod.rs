//! Long tests, run by hand: soaks, large counts, full figures. `cargo test`
//! shows the same at a reduced size, without the goals for speed.
//!
//! Each campaign is a file here and a row of [`ALL`]. It writes what it does
//! as it goes, and gives back a [`Tally`].

mod autoscaler_load;
mod burst;
mod cold_start;
mod cost;
mod dashboard;
mod differential;
mod early_answers;
mod fidelity;
mod floods;
mod fuzz;
mod held;
mod kills;
mod leavers;
mod leaving;
mod loads;
mod many_services;
mod mixed_fidelity;
mod overload;
mod pod_end;
mod promptness;
mod reactions;
mod report;
mod reuse;
mod scraping;
mod simulation;
mod sizing;
mod soak;
mod start_failures;
mod uptime;
mod wake_signal;
mod zero_and_back;

pub use tests::support::arguments::{Arguments, Failure};

use std::io::Write;

/// What to print when the command line makes no sense.
pub const USAGE: &str = "usage: campaign --list | NAME [OPTION...] [FILE...]";

/// One of the campaigns.
pub struct Campaign {
    /// Its name on the command line.
    pub name: &'static str,
    /// What it shows, and its options.
    pub about: &'static str,
    /// Runs it.
    pub run: fn(Arguments, &mut dyn Write) -> Result<Tally, Failure>,
}

/// All there are.
pub const ALL: &[Campaign] = &[
    Campaign { name: "simulation", about: simulation::ABOUT, run: simulation::run },
    Campaign { name: "zero-and-back", about: zero_and_back::ABOUT, run: zero_and_back::run },
    Campaign { name: "cold-start", about: cold_start::ABOUT, run: cold_start::run },
    Campaign { name: "burst", about: burst::ABOUT, run: burst::run },
    Campaign { name: "leavers", about: leavers::ABOUT, run: leavers::run },
    Campaign { name: "start-failures", about: start_failures::ABOUT, run: start_failures::run },
    Campaign { name: "kills", about: kills::ABOUT, run: kills::run },
    Campaign { name: "held", about: held::ABOUT, run: held::run },
    Campaign { name: "many-services", about: many_services::ABOUT, run: many_services::run },
    Campaign { name: "loads", about: loads::ABOUT, run: loads::run },
    Campaign { name: "sizing", about: sizing::ABOUT, run: sizing::run },
    Campaign { name: "overload", about: overload::ABOUT, run: overload::run },
    Campaign { name: "mixed-fidelity", about: mixed_fidelity::ABOUT, run: mixed_fidelity::run },
    Campaign { name: "fidelity", about: fidelity::ABOUT, run: fidelity::run },
    Campaign { name: "leaving", about: leaving::ABOUT, run: leaving::run },
    Campaign { name: "wake-signal", about: wake_signal::ABOUT, run: wake_signal::run },
    Campaign { name: "pod-end", about: pod_end::ABOUT, run: pod_end::run },
    Campaign { name: "early-answers", about: early_answers::ABOUT, run: early_answers::run },
    Campaign { name: "reuse", about: reuse::ABOUT, run: reuse::run },
    Campaign { name: "promptness", about: promptness::ABOUT, run: promptness::run },
    Campaign { name: "reactions", about: reactions::ABOUT, run: reactions::run },
    Campaign { name: "floods", about: floods::ABOUT, run: floods::run },
    Campaign { name: "dashboard", about: dashboard::ABOUT, run: dashboard::run },
    Campaign { name: "scraping", about: scraping::ABOUT, run: scraping::run },
    Campaign { name: "autoscaler-load", about: autoscaler_load::ABOUT, run: autoscaler_load::run },
    Campaign { name: "cost", about: cost::ABOUT, run: cost::run },
    Campaign { name: "fuzz", about: fuzz::ABOUT, run: fuzz::run },
    Campaign { name: "differential", about: differential::ABOUT, run: differential::run },
    Campaign { name: "soak", about: soak::ABOUT, run: soak::run },
    Campaign { name: "uptime", about: uptime::ABOUT, run: uptime::run },
    Campaign { name: "idle", about: uptime::ABOUT_IDLE, run: uptime::idle },
    Campaign { name: "burst-memory", about: uptime::ABOUT_BURST, run: uptime::burst },
];

/// The campaign of that name.
pub fn find(name: &str) -> Option<&'static Campaign> {
    ALL.iter().find(|campaign| campaign.name == name)
}

/// How many of the things that a campaign shows did show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Those that did.
    pub passed: u64,
    /// Those that did not.
    pub failed: u64,
}

impl Tally {
    /// Counts one more.
    pub fn count(&mut self, passed: bool) {
        *(if passed { &mut self.passed } else { &mut self.failed }) += 1;
    }
}
