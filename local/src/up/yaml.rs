//! Reads the YAML files of `up`.

pub(super) use input::internal::{Errors, Field};

use input::internal::{Dialect, Error};
use input::yaml::Node;
use std::path::Path;

const MIB_MAX: u64 = 4;

/// Reads a file of at most 4 MiB.
pub(super) fn bytes(path: &Path) -> Result<Vec<u8>, String> {
    // Opening a FIFO would block.
    if path.metadata().is_ok_and(|metadata| !metadata.is_file()) {
        return Err("it is not a regular file".into());
    }
    input::file::read(path, MIB_MAX)
}

/// The documents of a file that are not empty.
pub(super) fn read(path: &Path) -> Result<Vec<Node>, Error> {
    let file = path.display().to_string();
    match bytes(path).and_then(|bytes| input::file::unicode(&bytes)) {
        Ok(text) if text.trim().is_empty() => Err(Error { file, problem: "it is empty".into(), ..Error::default() }),
        Ok(text) => Dialect::Bounded.trees(&text).map_err(|error| Error { file, ..error }),
        Err(problem) => Err(Error { file, problem, ..Error::default() }),
    }
}
