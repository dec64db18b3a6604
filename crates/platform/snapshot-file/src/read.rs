//! Reads and parses a file, and detects one that is only half written.

use crate::ingress::Section;
use crate::resolve::{self, Content};
use crate::schema;
use input::dialect::Dialect;
use std::fmt;
use std::path::Path;

/// Largest file that is read: about 40,000 pods.
pub const MIB_MAX: u64 = 8;

/// YAML's end marker, required as the last line: half a file is often valid, with half of the pods.
pub(super) const END: &str = "...";

/// Why a file was not applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// The file may still be being written.
    Unfinished(String),
    /// The file is unreadable or invalid.
    Bad(String),
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Fault::Unfinished(why) | Fault::Bad(why)) = self;
        f.write_str(why)
    }
}

/// Reads a snapshot file.
pub(super) fn content(path: &Path) -> Result<Content, Fault> {
    let text = text(path)?;
    let file: schema::File = parse(&text)?;
    let has_ingress = file.ingress.is_some();
    let mut content = resolve::content(file).map_err(Fault::Bad)?;
    if has_ingress {
        content.ingress = ingress(&text)?;
    }
    Ok(content)
}

/// The `ingress` section alone, whatever else is wrong with the file.
pub(super) fn ingress(text: &str) -> Result<Section, Fault> {
    // Its entries are parsed without their types, where a header value `on` would become `true`.
    let file = Dialect::StrictBooleans.typed::<schema::IngressFile>(text);
    Ok(file.map_err(|error| Fault::Bad(error.into()))?.ingress)
}

/// The text of a file that is completely written.
pub(super) fn text(path: &Path) -> Result<String, Fault> {
    let text = input::read_text(path, MIB_MAX).map_err(Fault::Bad)?;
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
    let mut lines = text.rsplit('\n').map(|line| line.split('#').next().unwrap_or_default().trim_end());
    lines.find(|line| !line.is_empty()) == Some(END)
        || (text.trim_start().starts_with('{') && text.trim_end().ends_with('}'))
}

/// Parses YAML of a known form.
pub(super) fn parse<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, Fault> {
    Dialect::Standard.typed(text).map_err(|error| Fault::Bad(error.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "revisions:
- name: default/shop-00001
  service: shop
  hosts: [Shop.Example]
  containerConcurrency: 2
  scale: {window: 6s, max: 5}
  pods:
  - {name: a, address: '127.0.0.1:1'}
  - {name: b, address: '127.0.0.1:2', phase: starting}
...
";

    #[test]
    fn ordinary_spellings_mean_the_same() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |text: &str| {
            std::fs::write(file.path(), text).unwrap();
            content(file.path()).unwrap_or_else(|fault| panic!("{text:?}: {fault}"))
        };
        for (plain, typed) in [
            ("...", "... # end"),
            ("...", "...\n\n  # note"),
            ("\n", "\r\n"),
            ("revisions:", "\u{feff}---\nrevisions:"),
            ("127.0.0.1", "localhost"),
            ("starting", "Starting"),
            ("max: 5", "max: 5, targetUtilizationPercentage: 70%, panicWindowPercentage: 10.0"),
            ("  pods:", "  timeouts:\n  activators: ~\n  pods:"),
        ] {
            assert_eq!(read(&ONE.replace(plain, typed)), read(ONE), "{typed:?}");
        }
        assert_eq!(read("revisions:\n- name: a/b\n  pods:\n...\n"), read(r#"{"revisions": [{"name": "a/b"}]}"#));
        assert!(read("revisions:\n...\n").revisions.is_empty());
        let expected = read(ONE);
        let windows = format!("\u{feff}{}", ONE.replace('\n', "\r\n"));
        std::fs::write(file.path(), Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes))).unwrap();
        assert_eq!(content(file.path()), Ok(expected));
    }
}
