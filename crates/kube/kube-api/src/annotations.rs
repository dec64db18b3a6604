//! The annotations that are worth caching.

use crate::resource::Labels;
use kube::api::ObjectMeta;

/// Enough for the values that we ask about, but not for kubectl's copy of the whole object.
const VALUE_CHARS_MAX: usize = 128;

/// All of them, each with the start of its value.
pub fn short_annotations(meta: &ObjectMeta) -> Labels {
    let all = meta.annotations.iter().flatten();
    all.map(|(key, value)| (key.clone(), value.chars().take(VALUE_CHARS_MAX).collect())).collect()
}
