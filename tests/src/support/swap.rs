//! A swap file of a test's own. The tests of the cluster and of the supervisor include this file too.

use std::io::{Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

/// The file is removed when this is dropped.
#[derive(Debug)]
pub struct Swap(Child);

impl Swap {
    /// Runs `hold-swap`. Where that fails, the running test counts as skipped, also in CI.
    pub fn add(hold_swap: &str, mebibytes: u32) -> Option<Swap> {
        let mut command = Command::new(hold_swap);
        command.arg(mebibytes.to_string()).stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0);
        let mut swap = Swap(command.spawn().expect(hold_swap));
        if swap.0.stdout.as_mut()?.read_exact(&mut [0; 6]).is_err() {
            let test = std::thread::current();
            let _ = writeln!(std::io::stdout(), "SKIPPED {}: cannot add a swap file", test.name().unwrap_or("test"));
            return None;
        }
        Some(swap)
    }
}

impl Drop for Swap {
    fn drop(&mut self) {
        // It closes the input first.
        let _ = self.0.wait();
    }
}
