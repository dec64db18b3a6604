//! Selects one service of a trace that names several.

use super::Error;
use crate::text::quote;
use std::collections::BTreeSet;

/// Names that a message lists.
const LISTED_MAX: usize = 10;

/// The digits by which a hash is shown and chosen, as in Azure's traces.
const HASH_DIGITS: usize = 12;

fn short(name: &str) -> &str {
    let is_hash = name.len() >= 32 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_hash { &name[..HASH_DIGITS] } else { name }
}

fn is_called(name: &str, wanted: &str) -> bool {
    name.starts_with(wanted) && wanted.len() >= short(name).len()
}

pub(super) struct Services {
    wanted: Option<String>,
    /// The first name of each row, up to one more than are listed.
    seen: BTreeSet<String>,
    is_found: bool,
    /// `wanted` has chosen among the services of a manifest, so the trace need not name any.
    is_optional: bool,
    /// Rows without a name came before any with one.
    has_unnamed: bool,
}

impl Services {
    pub(super) fn new(wanted: Option<String>, is_optional: bool) -> Services {
        Services { wanted, seen: BTreeSet::new(), is_found: false, is_optional, has_unnamed: false }
    }

    /// Whether a row that goes by these names counts.
    pub(super) fn admits<'a>(&mut self, names: impl IntoIterator<Item = &'a str>) -> bool {
        let mut names = names.into_iter().filter(|name| !name.is_empty()).peekable();
        let Some(first) = names.peek() else {
            self.has_unnamed |= self.seen.is_empty();
            return self.wanted.is_none() || self.is_optional && self.seen.is_empty();
        };
        if self.seen.len() <= LISTED_MAX && !self.seen.contains(*first) {
            self.seen.insert((*first).to_owned());
        }
        let is_wanted = self.wanted.as_deref().is_none_or(|wanted| names.any(|name| is_called(name, wanted)));
        self.is_found |= is_wanted;
        is_wanted
    }

    pub(super) fn has_rows(&self) -> bool {
        self.has_unnamed || !self.seen.is_empty()
    }

    /// A note, if more was counted than the user may expect.
    pub(super) fn finish(self) -> Result<Option<String>, Error> {
        let mut names: Vec<String> = self.seen.iter().take(LISTED_MAX).map(|name| quote(short(name))).collect();
        names.extend((self.seen.len() > LISTED_MAX).then(|| "…".to_owned()));
        let names = names.join(", ");
        Ok(match (self.wanted, self.seen.len()) {
            (Some(_), 0) if self.is_optional => Some("The trace names no services, so all of it counts.".to_owned()),
            (Some(wanted), 0) => {
                let wanted = quote(&wanted);
                return Err(Error::new(format!(
                    "cannot select the service {wanted}: the trace names no services or hosts"
                )));
            }
            (Some(wanted), _) if !self.is_found => {
                return Err(Error::new(format!("no service {}; the trace has {names}", quote(&wanted))));
            }
            (Some(_), _) if self.is_optional && self.has_unnamed => {
                Some("The first rows name no service, and they count too.".to_owned())
            }
            (None, 2..) => Some(format!("The load is the sum of several services; --service chooses one of {names}.")),
            _ => None,
        })
    }
}
