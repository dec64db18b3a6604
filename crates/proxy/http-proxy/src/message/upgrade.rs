//! The list of protocols in `Upgrade`.

use super::fields::Fields;
use super::name::Name;

/// The protocols in the header's value.
pub fn upgrade_offers(value: &[u8]) -> impl Iterator<Item = &[u8]> {
    value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii).filter(|offer| !offer.is_empty())
}

fn is_http(offer: &[u8]) -> bool {
    let name = offer.split(|byte| *byte == b'/').next().unwrap_or_default();
    [&b"h2c"[..], b"h2", b"http"].iter().any(|http| name.eq_ignore_ascii_case(http))
}

/// Removes offers to switch to HTTP/2. Such a tunnel would carry any number of requests past the
/// routes and the concurrency limit. Other offers stay.
#[inline]
pub fn decline_http2(fields: &mut Fields) {
    let Some(value) = fields.get(Name::Upgrade).filter(|value| upgrade_offers(value).any(is_http)) else { return };
    let others = Vec::from_iter(upgrade_offers(value).filter(|offer| !is_http(offer))).join(&b", "[..]);
    fields.remove(Name::Upgrade);
    if !others.is_empty() {
        return fields.append(Name::Upgrade, &others);
    }
    // If it names other headers too, it must stay until those are removed.
    if fields.get_all(Name::Connection).all(|value| value.eq_ignore_ascii_case(b"upgrade")) {
        fields.remove(Name::Connection);
    }
}
