//! A YAML response as JSON's values.

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use serde_saphyr::NonFiniteFloatPolicy;

pub(super) fn parse(body: &str) -> Option<Value> {
    let options = serde_saphyr::options! { non_finite_float_policy: NonFiniteFloatPolicy::PassThrough };
    serde_saphyr::from_str_with_options(body, options).ok().map(|Rounded(value)| value)
}

/// Rounds an integer of over 64 bits, for which `Value` would refuse the whole response.
struct Rounded(Value);

impl<'de> Deserialize<'de> for Rounded {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Rounded, D::Error> {
        input.deserialize_any(Rounding).map(Rounded)
    }
}

struct Rounding;

macro_rules! scalars {
    ($($visit:ident: $kind:ty => $kept:ty),*) => {$(
        fn $visit<E>(self, value: $kind) -> Result<Value, E> {
            Ok(Value::from(value as $kept))
        }
    )*};
}

impl<'de> Visitor<'de> for Rounding {
    type Value = Value;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a YAML value")
    }

    scalars!(visit_bool: bool => bool, visit_str: &str => &str, visit_i64: i64 => i64, visit_u64: u64 => u64);
    scalars!(visit_f64: f64 => f64, visit_i128: i128 => f64, visit_u128: u128 => f64);

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        std::iter::from_fn(|| items.next_element().transpose()).map(|item| item.map(|Rounded(value)| value)).collect()
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let entry = |(key, Rounded(value)): (String, Rounded)| (key, value);
        std::iter::from_fn(|| entries.next_entry().transpose()).map(|next| next.map(entry)).collect()
    }
}
