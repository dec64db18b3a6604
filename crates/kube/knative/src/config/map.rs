//! Reading one value of a config map.

use super::{ConfigFault, Data};
use crate::text::{self, Misread};

/// The value of `key`, or `default` where there is none.
pub(super) fn read<T>(
    data: &Data,
    key: &str,
    default: T,
    parse: impl Fn(&str) -> Result<T, Misread>,
) -> Result<T, ConfigFault> {
    let Some(text) = data.get(key) else { return Ok(default) };
    parse(text).map_err(|misread| {
        let why = misread.as_str();
        ConfigFault::Parse(format!("failed to parse data: failed to parse {key:?}: {why}"))
    })
}

/// Reads a key that has a legacy spelling. Both must parse, and the current one wins.
pub(super) fn read_either<T: Copy>(
    data: &Data,
    [old, new]: [&str; 2],
    default: T,
    parse: impl Fn(&str) -> Result<T, Misread>,
) -> Result<T, ConfigFault> {
    let older = read(data, old, default, &parse)?;
    read(data, new, older, parse)
}

pub(super) fn trimmed(text: &str) -> Result<String, Misread> {
    Ok(text.trim().to_owned())
}

/// A duration in nanoseconds. Its range is checked later.
pub(super) fn span(text: &str) -> Result<i64, Misread> {
    text::duration(text)
}
