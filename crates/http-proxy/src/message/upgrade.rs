//! The list of protocols in `Upgrade`.

use http::HeaderMap;
use http::header::{CONNECTION, HeaderValue, UPGRADE};

/// The protocols in the header's value.
pub fn upgrade_offers(value: &HeaderValue) -> impl Iterator<Item = &[u8]> {
    value.as_bytes().split(|byte| *byte == b',').map(<[u8]>::trim_ascii).filter(|offer| !offer.is_empty())
}

fn is_http(offer: &[u8]) -> bool {
    let name = offer.split(|byte| *byte == b'/').next().unwrap_or_default();
    [&b"h2c"[..], b"h2", b"http"].iter().any(|http| name.eq_ignore_ascii_case(http))
}

/// Removes offers to switch to HTTP/2. Such a tunnel would carry any number of requests past the
/// routes and the concurrency limit. Other offers stay.
pub fn decline_http2(headers: &mut HeaderMap) {
    let Some(value) = headers.get(UPGRADE).filter(|value| upgrade_offers(value).any(is_http)) else { return };
    let others: Vec<_> = upgrade_offers(value).filter(|offer| !is_http(offer)).collect();
    match HeaderValue::try_from(others.join(&b", "[..])) {
        Ok(others) if !others.is_empty() => _ = headers.insert(UPGRADE, others),
        _ => {
            headers.remove(UPGRADE);
            // If it names other headers too, it must stay until those are removed.
            if headers.get_all(CONNECTION).iter().all(|value| value.as_bytes().eq_ignore_ascii_case(b"upgrade")) {
                headers.remove(CONNECTION);
            }
        }
    }
}
