//! The count of responses that follows a sidecar's stat: `zeroscale/v1/responses.proto`.

use policy::scaling::capacity;
use prost::Message;

include!("generated/responses.rs");

/// Encodes `message` with the count after it.
pub fn encode_with(message: &impl Message, responses: Option<capacity::Responses>) -> Vec<u8> {
    let responses = responses.map(|capacity::Responses { arrived, responded, abandoned, quickest_micros }| Responses {
        arrived,
        responded,
        abandoned,
        quickest_micros,
    });
    [message.encode_to_vec(), Extension { responses }.encode_to_vec()].concat()
}

/// The count in a message that [`encode_with`] has made. Knative's sidecar and our earlier ones send none.
pub fn find(message: &[u8]) -> Option<capacity::Responses> {
    let Responses { arrived, responded, abandoned, quickest_micros } = Extension::decode(message).ok()?.responses?;
    Some(capacity::Responses { arrived, responded, abandoned, quickest_micros })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stats::Stat;

    /// What Knative's autoscaler, and ours of every release, read of a scraped stat.
    const SCRAPE_BYTES_MAX: usize = 336;

    #[test]
    fn the_longest_stat_with_a_count_is_still_read_by_a_receiver_that_knows_none() {
        let stat = Stat {
            pod_name: vec![b'p'; 253],
            average_concurrent_requests: 1.0,
            average_proxied_concurrent_requests: 1.0,
            request_count: 1.0,
            proxied_request_count: 1.0,
            process_uptime: 1.0,
            timestamp: 0,
        };
        let most = u32::MAX;
        let count = capacity::Responses { arrived: most, responded: most, abandoned: most, quickest_micros: most };
        for count in [None, Some(capacity::Responses::default()), Some(count)] {
            let bytes = encode_with(&stat, count);
            assert_eq!(crate::decode::<Stat>(&bytes, SCRAPE_BYTES_MAX).as_ref(), Ok(&stat));
            assert_eq!(find(&bytes), count);
        }
        assert_eq!(encode_with(&stat, None), crate::encode(&stat));
    }
}
