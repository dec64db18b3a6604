//! Checks the manual against the repository and the built programs.

mod links;
mod page;
mod readme;

use std::path::Path;

fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}
