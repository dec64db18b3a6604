//! Chooses the limit on the memory that clients can make the process hold.

use crate::config::{Config, HELD_BYTES_DEFAULT};

/// The limit if neither the cgroup nor the user sets one. It is 11/16 of 256 MiB; see [`default`].
const DEFAULT_BYTES: usize = 176 << 20;
/// The lowest limit that a user may set.
const MIB_MIN: usize = 16;

/// Reads a limit in MiB, and returns it in bytes.
///
/// # Errors
/// If the text is not a number, or the number is too low.
pub fn parse(text: &str) -> Result<usize, String> {
    match text.trim().parse::<usize>() {
        Ok(mib) if mib >= MIB_MIN => Ok(mib.saturating_mul(1 << 20)),
        _ => Err(format!("`{text}` is not a number of MiB from {MIB_MIN} up")),
    }
}

/// Returns the limit in bytes for when the user has set none. `available` is the memory of the whole process, if known.
pub fn default(config: &Config, available: Option<usize>) -> usize {
    // Clients get 11/16. The rest is for the program, its routes, the kernel's sockets and what the allocator keeps.
    let derived = available.map_or(DEFAULT_BYTES, |bytes| bytes / 16 * 11);
    // If the user has raised the limit on held bytes, this default must leave room for them.
    let for_held = if config.held_bytes_max > HELD_BYTES_DEFAULT { config.held_bytes_max.saturating_mul(2) } else { 0 };
    derived.max(for_held).max(MIB_MIN << 20)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::AuthServers;
    use http_proxy::message::trust::Trust;

    #[test]
    fn the_default_follows_the_cgroup_and_a_raised_limit_on_held_bytes() {
        let mut config = Config::new("a", Trust::nobody(), AuthServers::Nowhere);
        let mib = |config: &Config, available: Option<usize>| default(config, available.map(|mib| mib << 20)) >> 20;
        assert_eq!(
            [None, Some(256), Some(1024), Some(64)].map(|available| mib(&config, available)),
            [176, 176, 704, 44]
        );
        config.held_bytes_max = 512 << 20;
        assert_eq!(mib(&config, None), 1024);
    }

    #[test]
    fn a_limit_that_could_serve_nothing_is_refused() {
        assert_eq!(parse(" 64 "), Ok(64 << 20));
        assert!(["", "0", "15", "1Gi", "-1"].iter().all(|text| parse(text).is_err()));
    }
}
