//! Checks the manual against the repository and the built programs.

mod alerts;
mod generated;
mod links;
mod proxies;
mod tasks;
mod tutorial;

use tests::support::repository;

fn read(path: &str) -> String {
    std::fs::read_to_string(repository().join(path)).unwrap()
}
