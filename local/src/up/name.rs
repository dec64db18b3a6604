//! The names of services, revisions and tags.

use super::yaml::Field;

/// A name and its place.
pub(super) type Name = (String, String);

/// A name that can be part of a host name and of a variable's name.
pub(super) fn label(field: &Field<'_>, length_max: usize) -> Option<Name> {
    checked(field.text()?, field, length_max)
}

/// Like [`label`], for a name that is not the field's value.
pub(super) fn checked(name: &str, field: &Field<'_>, length_max: usize) -> Option<Name> {
    let legal = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    if legal && name.len() <= length_max && name.starts_with(char::is_alphabetic) && !name.ends_with('-') {
        return Some((name.to_owned(), field.place()));
    }
    field.invalid(format_args!(
        "{name:?} must be up to {length_max} lowercase letters, digits or `-`, start with a letter and not end with `-`"
    ))
}
