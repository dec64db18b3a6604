//! A tonic codec that decodes straight into the scaler's types, without allocating known names.

use super::names::Names;
use super::rows::{BatchReader, Rows};
use bytes::Buf;
use model::revision::RevisionId;
use model::stat::Stat;
use parking_lot::Mutex;
use policy::scaling::capacity::Responses;
use proto::borrowed::{self, Head};
use std::marker::PhantomData;
use std::sync::Arc;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder};
use tonic_prost::ProstEncoder;

/// A decoded request message.
pub(super) struct Decoded {
    /// The number and the age of a batch, and whether it is a poke (an urgent batch between the regular ones). A
    /// pushed message has the defaults.
    pub(super) head: Head,
    pub(super) stats: Stats,
    /// The response counts that our sidecars add to a pushed message.
    pub(super) responses: Option<Responses>,
}

pub(super) enum Stats {
    /// A regular batch, decoded into the stream's cached rows.
    Rows(Rows),
    /// A poke or a pushed message.
    List(Vec<(RevisionId, Stat)>),
}

/// A stream's previous batch. The decoder takes the rows out, and the handler puts them back once it has
/// delivered them.
pub(super) type RowCache = Arc<Mutex<Rows>>;

/// The type of the request message.
#[derive(Clone, Copy)]
pub(super) enum MessageType {
    /// A [`proto::report::Batch`], as `Report` receives.
    Batch,
    /// A [`proto::stats::WireStatMessages`], as `Push` receives.
    Push,
}

/// Decodes stats, and encodes responses of type `R`.
pub(super) struct StatCodec<R> {
    decoder: StatDecoder,
    response: PhantomData<R>,
}

impl<R> StatCodec<R> {
    pub(super) fn new(message_type: MessageType, names: &Names, cache: &RowCache) -> StatCodec<R> {
        let decoder = StatDecoder { message_type, names: names.clone(), cache: cache.clone() };
        StatCodec { decoder, response: PhantomData }
    }
}

impl<R: prost::Message + 'static> Codec for StatCodec<R> {
    type Encode = R;
    type Decode = Decoded;
    type Encoder = ProstEncoder<R>;
    type Decoder = StatDecoder;

    fn encoder(&mut self) -> ProstEncoder<R> {
        ProstEncoder::default()
    }

    fn decoder(&mut self) -> StatDecoder {
        self.decoder.clone()
    }
}

#[derive(Clone)]
pub(super) struct StatDecoder {
    message_type: MessageType,
    names: Names,
    cache: RowCache,
}

impl StatDecoder {
    fn decode_batch(&self, bytes: &[u8]) -> Result<Decoded, proto::Malformed> {
        let head = borrowed::head(bytes)?;
        let mut interner = self.names.lock();
        let stats = if head.poke {
            let mut stats = Vec::new();
            borrowed::batch(bytes, |entry| stats.extend(interner.convert(&entry)))?;
            Stats::List(stats)
        } else {
            let previous_rows = std::mem::take(&mut *self.cache.lock());
            let mut reader = BatchReader::new(previous_rows);
            borrowed::batch(bytes, |entry| reader.read(&entry, &mut interner))?;
            Stats::Rows(reader.finish())
        };
        Ok(Decoded { head, stats, responses: None })
    }

    fn decode_push(&self, bytes: &[u8]) -> Result<Decoded, proto::Malformed> {
        let mut stats = Vec::new();
        let mut interner = self.names.lock();
        borrowed::messages(bytes, |entry| stats.extend(interner.convert(&entry)))?;
        drop(interner);
        Ok(Decoded { head: Head::default(), stats: Stats::List(stats), responses: proto::responses::find(bytes) })
    }
}

impl Decoder for StatDecoder {
    type Item = Decoded;
    type Error = Status;

    fn decode(&mut self, source: &mut DecodeBuf<'_>) -> Result<Option<Decoded>, Status> {
        // `copy_to_bytes` does not copy here, because the message is contiguous.
        let bytes = source.copy_to_bytes(source.remaining());
        let decoded = match self.message_type {
            MessageType::Batch => self.decode_batch(&bytes),
            MessageType::Push => self.decode_push(&bytes),
        };
        decoded.map(Some).map_err(|error| Status::internal(error.to_string()))
    }
}
