//! Reads a [`Field`] into a type. Unlike serde, it reports every error, and the type keeps the places that later checks
//! name.

use crate::field::Field;

/// A type that a field can be read into. Reading never fails: what has the wrong shape is reported, and counts as absent.
pub trait FromField<'a> {
    fn from_field(field: Field<'a>) -> Self;
}

/// A value that is not examined, because any shape will do or because it does not always apply.
impl<'a> FromField<'a> for Field<'a> {
    fn from_field(field: Field<'a>) -> Self {
        field
    }
}

impl<'a> FromField<'a> for Option<&'a str> {
    fn from_field(field: Field<'a>) -> Self {
        field.text()
    }
}

impl FromField<'_> for Option<u32> {
    fn from_field(field: Field<'_>) -> Self {
        field.count()
    }
}

impl<'a, T: FromField<'a>> FromField<'a> for Vec<T> {
    fn from_field(field: Field<'a>) -> Self {
        field.items().into_iter().map(T::from_field).collect()
    }
}

/// A value, and where it is or would be written.
pub struct Placed<'a, T> {
    pub value: T,
    pub field: Field<'a>,
}

impl<'a, T: FromField<'a>> FromField<'a> for Placed<'a, T> {
    fn from_field(field: Field<'a>) -> Self {
        Placed { value: T::from_field(field.clone()), field }
    }
}

/// What a [`mapping!`](crate::mapping) does with the keys that it has no member for.
pub enum Others {
    Refused,
    /// These are accepted, and the rest is refused.
    Among(&'static [&'static str]),
    Accepted,
}

impl Others {
    /// Reports each key of `mapping` that is refused.
    pub fn check(self, mapping: &Field<'_>, members: &[&str]) {
        match self {
            Others::Refused => mapping.refuse_unknown(members.iter().copied()),
            Others::Among(others) => mapping.refuse_unknown(members.iter().chain(others).copied()),
            Others::Accepted => {}
        }
    }
}

/// Declares structs that are read from mappings. Each member follows its key, and `_` is followed by the [`Others`].
///
/// Unknown keys are reported first, and then the members' errors in their order. A struct also gets the member `field`,
/// which is the mapping itself.
#[macro_export]
macro_rules! mapping {
    ($(
        $(#[$doc:meta])*
        $visibility:vis struct $name:ident<$a:lifetime> {
            $($(#[$member_doc:meta])* $key:literal => $member:ident: $type:ty,)*
            _ => $others:expr,
        }
    )*) => {$(
        $(#[$doc])*
        $visibility struct $name<$a> {
            $($(#[$member_doc])* $visibility $member: $type,)*
            $visibility field: $crate::field::Field<$a>,
        }

        impl<$a> $crate::shape::FromField<$a> for $name<$a> {
            fn from_field(field: $crate::field::Field<$a>) -> Self {
                $crate::shape::Others::check($others, &field, &[$($key),*]);
                $name { $($member: $crate::shape::FromField::from_field(field.get($key)),)* field }
            }
        }
    )*};
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Errors;
    use std::path::Path;

    mapping! {
        struct Pod<'a> {
            "replicas" => replicas: Placed<'a, Option<u32>>,
            "ports" => ports: Vec<Port<'a>>,
            "status" => status: Field<'a>,
            _ => Others::Among(&["labels"]),
        }

        struct Port<'a> {
            "name" => name: Option<&'a str>,
            _ => Others::Accepted,
        }
    }

    fn errors_of(text: &str, check: impl FnOnce(Pod<'_>)) -> Vec<String> {
        let documents = crate::yaml::parse(text).unwrap();
        let errors = Errors::default();
        check(Pod::from_field(Field::root(&documents[0], Path::new("f"), &errors)));
        errors.or(()).err().unwrap_or_default()
    }

    #[test]
    fn a_value_keeps_its_place_for_a_later_check() {
        let errors = errors_of("labels: 1\nreplicas: 2\nports: [{name: a, other: b}]\nstatus: [any]", |pod| {
            assert_eq!((pod.replicas.value, pod.ports[0].name), (Some(2), Some("a")));
            assert!(pod.field.is_mapping() && pod.status.is_list());
            pod.replicas.field.error("is even");
            pod.ports[0].field.error("is taken");
        });
        assert_eq!(errors, ["f:2: replicas: is even", "f:3: ports[0]: is taken"]);
    }

    #[test]
    fn every_wrong_shape_is_reported_and_counts_as_absent() {
        let errors = errors_of("replicas: many\nports: [a]\nlables: 1", |pod| {
            assert_eq!((pod.replicas.value, pod.ports[0].name), (None, None));
        });
        let expected = [
            "f:3: lables: unknown field; did you mean labels?",
            "f:1: replicas: \"many\" is not a whole number from 0 up",
            "f:2: ports[0]: must be a mapping of `key: value`",
        ];
        assert_eq!(errors, expected);
    }
}
