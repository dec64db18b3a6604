//! The signal that asks an app to stop.

use rustix::process::Signal;
use std::fmt;
use std::str::FromStr;

/// The signals that can tell an app to stop.
const KNOWN: [(&str, Signal); 7] = [
    ("TERM", Signal::TERM),
    ("INT", Signal::INT),
    ("QUIT", Signal::QUIT),
    ("HUP", Signal::HUP),
    ("USR1", Signal::USR1),
    ("USR2", Signal::USR2),
    ("WINCH", Signal::WINCH),
];

/// SIGTERM by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StopSignal(usize);

impl StopSignal {
    pub(super) fn signal(self) -> Signal {
        KNOWN[self.0].1
    }
}

impl FromStr for StopSignal {
    type Err = String;

    /// Takes `SIGINT`, `int` or `2`.
    fn from_str(text: &str) -> Result<StopSignal, String> {
        let upper = text.trim().to_ascii_uppercase();
        let name = upper.strip_prefix("SIG").unwrap_or(&upper);
        let found = KNOWN.iter().position(|(known, signal)| *known == name || name.parse() == Ok(signal.as_raw()));
        found
            .map(StopSignal)
            .ok_or_else(|| format!("{text:?} is not one of {}", KNOWN.map(|(name, _)| name).join(", ")))
    }
}

impl fmt::Display for StopSignal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SIG{}", KNOWN[self.0].0)
    }
}
