//! `zeroscale record`: saves a running autoscaler's inputs and decisions for `zeroscale
//! explain`.
//!
//! Exits with 0 after `--for`, on a signal, or when the autoscaler shuts down. If the
//! connection fails, it keeps what it received and exits with 1.

mod client;
pub(crate) mod files;

use crate::cli::RecordFlags;
use anyhow::Context;
use autoscaler::diagnostics::record::Ask;
use files::{Counts, Files};
use http_body_util::BodyExt;
use runtime::clock;
use runtime::signals::Signals;
use std::future::pending;
use std::io::Write;
use std::path::PathBuf;
use std::pin::pin;

pub(crate) async fn record(flags: &RecordFlags) -> anyhow::Result<()> {
    let mut signals = Signals::new()?;
    let mut ask = Ask { services: flags.service.clone(), file_bytes: flags.file_mib << 20 };
    let port = match flags.cluster.kube {
        true => flags.cluster.recorded(&mut ask.services).await?,
        false => client::find(flags.admin.as_deref(), &flags.service).await?,
    };
    let mut lines = client::begin(&port, &ask).await?;
    let folder = flags.out.clone().unwrap_or_else(default_directory);
    let mut files = Files::new(&folder, usize::try_from(flags.files)?)?;
    report!("recording to {}; press Ctrl-C to stop", folder.display());
    let mut over = pin!(async {
        match flags.length {
            Some(length) => tokio::time::sleep(length).await,
            None => pending().await,
        }
    });
    let ended = loop {
        tokio::select! {
            frame = lines.frame() => match frame {
                Some(Ok(frame)) => files.write(frame.data_ref().map_or(&[][..], |data| data))?,
                Some(Err(error)) => break Err(anyhow::Error::from(error).context("lost the connection to the autoscaler")),
                None => break Ok(()),
            },
            () = &mut over => break Ok(()),
            _ = signals.next() => break Ok(()),
        }
    };
    files.close()?;
    let Counts { files, lines, bytes, gaps } = files.counts;
    let gaps = if gaps == 0 { "no gaps".to_owned() } else { format!("{gaps} gaps because writing was too slow") };
    // A closed stdout does not fail the recording.
    let _ = writeln!(
        std::io::stdout(),
        "{lines} lines, {bytes} bytes, {files} {} in {}, {gaps}",
        if files == 1 { "file" } else { "files" },
        folder.display(),
    );
    ended.context("saved a partial recording")
}

fn default_directory() -> PathBuf {
    format!("zeroscale-recording-{}", clock::now().unix_seconds()).into()
}
