//! Zero-copy decoding of stats, for a receiver that handles 100,000 a second and already knows most
//! names.
//!
//! Tests check that it agrees with the generated decoders, including on unknown and repeated
//! fields.

use crate::Malformed;
use prost::DecodeError;
use prost::bytes::Buf;
use prost::encoding::{DecodeContext, WireType, check_wire_type, decode_key, decode_varint, skip_field};

/// One entry of a batch, as [`crate::stats::WireStatMessage`].
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Entry<'a> {
    pub namespace: &'a [u8],
    pub name: &'a [u8],
    pub pod_name: &'a [u8],
    /// The stat's values. An entry without them is ignored.
    pub stat: Option<Numbers>,
}

/// The numbers of a [`crate::stats::Stat`].
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Numbers {
    pub average_concurrency: f64,
    pub average_proxied_concurrency: f64,
    pub request_count: f64,
    pub proxied_request_count: f64,
    pub timestamp: i64,
}

/// The fields of a [`crate::report::Batch`] other than its entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// The sequence number: one more than the previous batch's.
    pub number: u64,
    /// The batch requests an immediate decision.
    pub poke: bool,
    /// The batch's age when sent, in milliseconds.
    pub age_millis: u64,
}

/// Decodes a [`crate::report::Batch`], passing each entry to `take`.
///
/// # Errors
/// If the bytes are malformed. Entries before the error have already been passed.
pub fn batch<'a>(mut bytes: &'a [u8], mut take: impl FnMut(Entry<'a>)) -> Result<Head, Malformed> {
    let mut head = Head::default();
    while bytes.has_remaining() {
        let (tag, kind) = key(&mut bytes)?;
        match tag {
            1 => head.number = varint(kind, &mut bytes)?,
            2 => messages(inner(kind, &mut bytes)?, &mut take)?,
            3 => head.poke = varint(kind, &mut bytes)? != 0,
            4 => head.age_millis = varint(kind, &mut bytes)?,
            _ => skip(tag, kind, &mut bytes)?,
        }
    }
    Ok(head)
}

/// Decodes a [`crate::report::Batch`], skipping its entries.
///
/// # Errors
/// If the batch is malformed. The entries are not validated.
pub fn head(mut bytes: &[u8]) -> Result<Head, Malformed> {
    let mut head = Head::default();
    while bytes.has_remaining() {
        let (tag, kind) = key(&mut bytes)?;
        match tag {
            1 => head.number = varint(kind, &mut bytes)?,
            2 => _ = inner(kind, &mut bytes)?,
            3 => head.poke = varint(kind, &mut bytes)? != 0,
            4 => head.age_millis = varint(kind, &mut bytes)?,
            _ => skip(tag, kind, &mut bytes)?,
        }
    }
    Ok(head)
}

/// Decodes [`crate::stats::WireStatMessages`], passing each entry to `take`.
///
/// # Errors
/// If the bytes are malformed. Entries before the error have already been passed.
pub fn messages<'a>(mut bytes: &'a [u8], mut take: impl FnMut(Entry<'a>)) -> Result<(), Malformed> {
    while bytes.has_remaining() {
        let (tag, kind) = key(&mut bytes)?;
        match tag {
            1 => take(entry(inner(kind, &mut bytes)?)?),
            _ => skip(tag, kind, &mut bytes)?,
        }
    }
    Ok(())
}

fn entry(mut bytes: &[u8]) -> Result<Entry<'_>, Malformed> {
    let mut entry = Entry::default();
    while bytes.has_remaining() {
        let (tag, kind) = key(&mut bytes)?;
        match tag {
            1 => entry.namespace = inner(kind, &mut bytes)?,
            2 => entry.name = inner(kind, &mut bytes)?,
            3 => {
                let Entry { pod_name, stat, .. } = &mut entry;
                // Protobuf merges repeated occurrences of a message field.
                numbers(inner(kind, &mut bytes)?, pod_name, stat.get_or_insert_default())?;
            }
            _ => skip(tag, kind, &mut bytes)?,
        }
    }
    Ok(entry)
}

fn numbers<'a>(mut bytes: &'a [u8], pod_name: &mut &'a [u8], into: &mut Numbers) -> Result<(), Malformed> {
    while bytes.has_remaining() {
        let (tag, kind) = key(&mut bytes)?;
        match tag {
            1 => *pod_name = inner(kind, &mut bytes)?,
            2 => into.average_concurrency = double(kind, &mut bytes)?,
            3 => into.average_proxied_concurrency = double(kind, &mut bytes)?,
            4 => into.request_count = double(kind, &mut bytes)?,
            5 => into.proxied_request_count = double(kind, &mut bytes)?,
            6 => _ = double(kind, &mut bytes)?,
            7 => into.timestamp = varint(kind, &mut bytes)?.cast_signed(),
            _ => skip(tag, kind, &mut bytes)?,
        }
    }
    Ok(())
}

/// Decodes a varint, with a fast path for one byte: each entry has a dozen of those.
#[inline]
fn short(bytes: &mut &[u8]) -> Result<u64, DecodeError> {
    match **bytes {
        [byte @ 0..=0x7f, ref rest @ ..] => {
            *bytes = rest;
            Ok(u64::from(byte))
        }
        _ => decode_varint(bytes),
    }
}

/// Decodes a field's tag and wire type, with a fast path for one byte.
#[inline]
fn key(bytes: &mut &[u8]) -> Result<(u32, WireType), DecodeError> {
    match **bytes {
        [byte @ 0x08..=0x7f, ref rest @ ..] => {
            let kind = WireType::try_from(u64::from(byte & 7))?;
            *bytes = rest;
            Ok((u32::from(byte >> 3), kind))
        }
        _ => decode_key(bytes),
    }
}

fn varint(kind: WireType, bytes: &mut &[u8]) -> Result<u64, DecodeError> {
    check_wire_type(WireType::Varint, kind)?;
    short(bytes)
}

fn double(kind: WireType, bytes: &mut &[u8]) -> Result<f64, Malformed> {
    check_wire_type(WireType::SixtyFourBit, kind)?;
    bytes.try_get_f64_le().map_err(|_| Malformed::CutOff)
}

fn inner<'a>(kind: WireType, bytes: &mut &'a [u8]) -> Result<&'a [u8], Malformed> {
    check_wire_type(WireType::LengthDelimited, kind)?;
    let length = usize::try_from(short(bytes)?).map_err(|_| Malformed::CutOff)?;
    let (inner, rest) = bytes.split_at_checked(length).ok_or(Malformed::CutOff)?;
    *bytes = rest;
    Ok(inner)
}

fn skip(tag: u32, kind: WireType, bytes: &mut &[u8]) -> Result<(), DecodeError> {
    skip_field(kind, tag, bytes, DecodeContext::default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Batch;
    use crate::stats::{Stat, WireStatMessage, WireStatMessages};
    use crate::{decode, encode};

    const MOST: usize = 1 << 16;

    /// Asserts that the borrowed and the generated decoders agree.
    fn same(bytes: &[u8]) {
        let mut entries = Vec::new();
        let alone = head(bytes);
        let head = batch(bytes, |entry| entries.push(entry));
        if let Ok(head) = &head {
            assert_eq!(alone.as_ref().ok(), Some(head));
        }
        let whole = decode::<Batch>(bytes, MOST);
        let (head, whole) = match (head, whole) {
            (Ok(head), Ok(whole)) => (head, whole),
            (Err(_), Err(_)) => return,
            (head, whole) => panic!("{head:?} is not {whole:?} of {bytes:02x?}"),
        };
        assert_eq!((head.number, head.poke, head.age_millis), (whole.number, whole.poke, whole.age_millis));
        let messages = whole.stats.unwrap_or_default().messages;
        assert_eq!(entries.len(), messages.len());
        for (entry, message) in entries.iter().zip(&messages) {
            assert_eq!((entry.namespace, entry.name), (&*message.namespace, &*message.name));
            assert_eq!(entry.stat.is_some(), message.stat.is_some());
            if let (Some(numbers), Some(stat)) = (&entry.stat, &message.stat) {
                assert_eq!(entry.pod_name, &*stat.pod_name);
                let of = [numbers.average_concurrency, numbers.average_proxied_concurrency, numbers.request_count];
                let same =
                    [stat.average_concurrent_requests, stat.average_proxied_concurrent_requests, stat.request_count];
                assert_eq!(of.map(f64::to_bits), same.map(f64::to_bits));
                assert_eq!(numbers.proxied_request_count.to_bits(), stat.proxied_request_count.to_bits());
                assert_eq!(numbers.timestamp, stat.timestamp);
            }
        }
    }

    fn example() -> Vec<u8> {
        let message = |n: u8| WireStatMessage {
            namespace: b"default".to_vec(),
            name: vec![b'r', n],
            stat: (n != 3).then(|| Stat {
                average_concurrent_requests: f64::from(n),
                request_count: 7.5,
                process_uptime: 3.0,
                timestamp: -1,
                ..Stat::of_pod("pod")
            }),
        };
        let stats = WireStatMessages { messages: (0..5).map(message).collect() };
        encode(&Batch { number: 300, stats: Some(stats), poke: true, age_millis: 12 })
    }

    #[test]
    fn a_batch_is_read_as_the_messages_are() {
        same(&example());
        same(&[]);
        // In concatenated batches the later number wins, and the entries are merged.
        same(&[example(), example()].concat());
        same(b"\x12\x0f\x0a\x0d\x1a\x03\x0a\x01a\x1a\x02\x38\x05\x12\x02\x72\x72");
    }

    #[test]
    fn damaged_bytes_are_read_or_refused_as_the_messages_are() {
        let whole = example();
        for end in 0..whole.len() {
            same(&whole[..end]);
        }
        let mut seed = 0x2545_f491_u32;
        let mut random = |below: usize| {
            seed ^= seed << 13;
            seed ^= seed >> 17;
            seed ^= seed << 5;
            seed as usize % below
        };
        for _ in 0..20_000 {
            let mut bytes = whole.clone();
            for _ in 0..=random(3) {
                let at = random(bytes.len());
                match random(3) {
                    0 => bytes[at] = random(256) as u8,
                    1 => _ = bytes.remove(at),
                    _ => bytes.insert(at, random(256) as u8),
                }
            }
            same(&bytes);
        }
    }
}
