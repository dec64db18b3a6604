//! `zeroscale completions` and `zeroscale man`, both generated from [`Cli`].

use crate::cli::Cli;
use anyhow::Context;
use clap::CommandFactory;
use clap_complete::Shell;
use std::io::{ErrorKind, Write};
use std::path::Path;

pub(crate) fn completions(shell: Shell) -> anyhow::Result<()> {
    // The generator panics on a write error, such as a pipe that `head` has closed.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "zeroscale", &mut script);
    match std::io::stdout().write_all(&script) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        written => written.context("cannot write the completion script"),
    }
}

pub(crate) fn man_pages(directory: &Path) -> anyhow::Result<()> {
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(Cli::command(), directory))
        .with_context(|| format!("cannot write man pages to {}", directory.display()))
}
