//! Records the scaler's inputs and decisions in order, for `explain` to replay.
//!
//! `tap` captures inputs and [`stream`] buffers them. The other modules define the format, starting with `line`. The
//! format is stored in files, so it has types of its own. Each is made from the live type by its function `of`.
//!
//! The scaler never waits for a reader. When [`stream::UNREAD_MAX`] bytes are unread, further inputs are dropped,
//! counted and marked as a gap. Each affected revision then restarts with a checkpoint of its full state, as it does
//! at the start of a file.

mod backlog;
mod capacity;
mod checkpoint;
pub(crate) mod decided;
pub(crate) mod line;
mod need;
pub(crate) mod number;
mod ranges;
pub(crate) mod signal;
pub mod stream;
pub(crate) mod tap;
mod usage;
pub(crate) mod view;

/// A request for a recording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ask {
    /// The services or revisions (`name` or `namespace/name`) to record; empty means all.
    pub services: Vec<String>,
    /// The size after which a new file starts. Each file can be replayed on its own.
    pub file_bytes: u64,
}

/// The default of [`Ask::file_bytes`].
pub(crate) const FILE_BYTES: u64 = 64 << 20;
/// The smallest [`Ask::file_bytes`] that a query may set.
pub(crate) const FILE_BYTES_MIN: u64 = 64 << 10;
/// The most recordings that may run at once.
pub const RECORDINGS_MAX: usize = 4;

impl Default for Ask {
    fn default() -> Ask {
        Ask { services: Vec::new(), file_bytes: FILE_BYTES }
    }
}

impl Ask {
    /// Parses a URL query: `file-bytes=N` and any number of `service=NAME`.
    ///
    /// # Errors
    /// A message that quotes the invalid parameter.
    pub(crate) fn parse(query: &str) -> Result<Ask, String> {
        let mut ask = Ask::default();
        for part in query.split('&').filter(|part| !part.is_empty()) {
            match part.split_once('=') {
                Some(("service", name)) if !name.is_empty() => ask.services.push(name.to_owned()),
                Some(("file-bytes", bytes)) => match bytes.parse() {
                    Ok(bytes @ FILE_BYTES_MIN..) => ask.file_bytes = bytes,
                    _ => return Err(format!("`{part}`: expected a number of at least {FILE_BYTES_MIN}")),
                },
                _ => return Err(format!("`{part}`: expected service=NAME or file-bytes=N")),
            }
        }
        Ok(ask)
    }

    /// Formats the query that `Ask::parse` accepts.
    pub fn query(&self) -> String {
        let services = self.services.iter().map(|name| format!("&service={name}"));
        format!("file-bytes={}{}", self.file_bytes, services.collect::<String>())
    }
}

/// Why a recording cannot start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    /// There are [`RECORDINGS_MAX`] already.
    TooMany,
    /// The autoscaler is shutting down.
    Ending,
}

impl Refused {
    /// The error message for the client.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Refused::TooMany => "there are too many recordings already",
            Refused::Ending => "the autoscaler is shutting down",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_round_trip_and_errors_quote_the_parameter() {
        let ask = Ask { services: vec!["shop".into(), "default/blog-00001".into()], file_bytes: 1 << 20 };
        assert_eq!(Ask::parse(&ask.query()), Ok(ask));
        assert_eq!(Ask::parse(""), Ok(Ask::default()));
        for odd in ["service", "service=", "file-bytes=1", "file-bytes=-1", "colour=red", "file-bytes=1e9"] {
            assert!(Ask::parse(odd).unwrap_err().contains(odd), "{odd}");
        }
    }
}
