//! Checks the manual against the repository and the built programs.

mod links;
mod page;
mod readme;

use tests::support::repository;
