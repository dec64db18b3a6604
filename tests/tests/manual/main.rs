//! Checks the manual against the repository and the built programs.

mod alerts;
mod links;
mod page;
mod readme;
mod shell;
mod tutorial;

use tests::support::repository;
