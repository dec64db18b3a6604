//! Reads and parses a file, and detects one that is only half written.

use crate::file::resolve::{self, World};
use crate::file::schema;
use std::fmt;
use std::io::Read;
use std::path::Path;

/// Largest file that is read: about 40,000 pods.
const BYTES_MAX: u64 = 8 << 20;

/// The last line: YAML's own mark of a document's end. Without it, half a file
/// is as good a file as a whole one, with half of the pods.
pub(super) const END: &str = "...";

/// Why a file is of no use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// It may be in the middle of being written.
    Unfinished(String),
    /// It says nothing that makes sense.
    Bad(String),
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Fault::Unfinished(why) | Fault::Bad(why)) = self;
        f.write_str(why)
    }
}

/// What a file says of the world.
pub(super) fn world(path: &Path) -> Result<World, Fault> {
    let text = text(path)?;
    let file: schema::File = parse(&text)?;
    let has_ingress = file.ingress.is_some();
    let mut world = resolve::world(file).map_err(Fault::Bad)?;
    if has_ingress {
        // Its entries are parsed without their types, where a header value `on` would become `true`.
        let options = serde_saphyr::options! { strict_booleans: true };
        world.ingress =
            serde_saphyr::from_str_with_options::<schema::IngressFile>(&text, options).map_err(invalid)?.ingress;
    }
    Ok(world)
}

/// The text of a file that is there in full.
pub(super) fn text(path: &Path) -> Result<String, Fault> {
    let bad = |error: std::io::Error| Fault::Bad(error.to_string());
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path).map_err(bad)?;
    file.take(BYTES_MAX + 1).read_to_end(&mut bytes).map_err(bad)?;
    if bytes.len() as u64 > BYTES_MAX {
        return Err(Fault::Bad(format!("it is longer than {BYTES_MAX} bytes")));
    }
    let text = String::from_utf8(bytes).map_err(|_| Fault::Bad("it is not UTF-8 text".to_owned()))?;
    let text = text.trim_start_matches('\u{feff}').to_owned();
    if text.trim().is_empty() {
        return Err(Fault::Unfinished("it is empty".to_owned()));
    }
    if !is_complete(&text) {
        let why = format!("its last line is not `{END}`, so it may be half of a file; end it with that line");
        return Err(Fault::Unfinished(why));
    }
    Ok(text)
}

/// Whether only comments follow the end marker. JSON needs no marker, because
/// half of an object does not parse.
fn is_complete(text: &str) -> bool {
    let mut lines = text.rsplit(['\n', '\r']).map(|line| line.split('#').next().unwrap_or_default().trim_end());
    lines.find(|line| !line.is_empty()) == Some(END)
        || (text.trim_start().starts_with('{') && text.trim_end().ends_with('}'))
}

/// Parses YAML of a known form.
pub(super) fn parse<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, Fault> {
    serde_saphyr::from_str(text).map_err(invalid)
}

/// The parser shows the place in further lines; a log line has one.
fn invalid(error: serde_saphyr::Error) -> Fault {
    let text = error.to_string();
    let line = text.lines().next().unwrap_or_default();
    Fault::Bad(line.strip_prefix("error: ").unwrap_or(line).to_owned())
}
