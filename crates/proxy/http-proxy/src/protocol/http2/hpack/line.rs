//! A decoded header, in the form that a head stores, so that a table's entry is checked only once.

use super::LINE_BYTES;
use crate::message::fields::{self, Field};
use crate::message::name::Name;

/// What a name means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Method,
    Scheme,
    Authority,
    Path,
    Status,
    Field(Name),
    /// An invalid name.
    Invalid,
}

/// One decoded header. Its `text` is `Name: value\r\n`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Line<T> {
    pub(crate) text: T,
    pub(super) name_bytes: u32,
    pub(crate) role: Role,
    /// The value has no control byte.
    pub(crate) has_valid_value: bool,
    /// It must never be indexed.
    pub(crate) is_sensitive: bool,
}

impl Role {
    /// Parses a name from the wire.
    pub(super) fn of(name: &[u8]) -> Role {
        match name {
            b":method" => Role::Method,
            b":scheme" => Role::Scheme,
            b":authority" => Role::Authority,
            b":path" => Role::Path,
            b":status" => Role::Status,
            _ if fields::is_name(name) && !name.iter().any(u8::is_ascii_uppercase) => Role::Field(Name::of(name)),
            _ => Role::Invalid,
        }
    }
}

impl<T: AsRef<[u8]>> Line<T> {
    /// The same line with another copy of its text.
    #[inline]
    pub(crate) fn with<U>(&self, text: U) -> Line<U> {
        let Line { name_bytes, role, has_valid_value, is_sensitive, .. } = *self;
        Line { text, name_bytes, role, has_valid_value, is_sensitive }
    }

    #[inline]
    pub(crate) fn name(&self) -> &[u8] {
        &self.text.as_ref()[..self.name_bytes as usize]
    }

    #[inline]
    pub(crate) fn value(&self) -> &[u8] {
        let text = self.text.as_ref();
        &text[self.name_bytes as usize + 2..text.len() - 2]
    }

    /// Its size in tables and header lists.
    #[inline]
    pub(crate) fn bytes(&self) -> usize {
        self.text.as_ref().len() - ": \r\n".len() + LINE_BYTES
    }

    /// `None` unless it is a valid regular header.
    #[inline]
    pub(crate) fn field(&self) -> Option<Field<'_>> {
        let (Role::Field(name), true) = (self.role, self.has_valid_value) else { return None };
        Some(Field { name, spelled: self.name(), value: self.value(), is_sensitive: self.is_sensitive })
    }
}
