//! A tonic codec that decodes straight into the scaler's types, without allocating known names.

use super::names::Names;
use super::rows::{BatchReader, Rows};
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

pub(super) struct Decoded {
    pub(super) head: Head,
    pub(super) stats: Stats,
    pub(super) responses: Option<Responses>,
}

pub(super) enum Stats {
    /// A regular batch, decoded into the stream's cached rows.
    Rows(Rows),
    /// A poke or a pushed message.
    Each(Vec<(RevisionId, Stat)>),
}

/// A stream's previous batch. The decoder takes the rows, and the handler returns them.
pub(super) type RowCache = Arc<Mutex<Rows>>;

/// The type of the request message.
#[derive(Clone, Copy)]
pub(super) enum Form {
    /// A [`proto::report::Batch`].
    Batch,
    /// [`proto::stats::WireStatMessages`] alone.
    Messages,
}

/// Decodes stats, and encodes responses of type `A`.
pub(super) struct StatCodec<A> {
    reader: Reader,
    response: PhantomData<A>,
}

impl<A> StatCodec<A> {
    pub(super) fn new(form: Form, names: &Names, cache: &RowCache) -> StatCodec<A> {
        StatCodec { reader: Reader { form, names: names.clone(), cache: cache.clone() }, response: PhantomData }
    }
}

impl<A: prost::Message + 'static> Codec for StatCodec<A> {
    type Encode = A;
    type Decode = Decoded;
    type Encoder = ProstEncoder<A>;
    type Decoder = Reader;

    fn encoder(&mut self) -> ProstEncoder<A> {
        ProstEncoder::default()
    }

    fn decoder(&mut self) -> Reader {
        self.reader.clone()
    }
}

#[derive(Clone)]
pub(super) struct Reader {
    form: Form,
    names: Names,
    cache: RowCache,
}

impl Reader {
    fn read(&self, bytes: &[u8]) -> Result<Decoded, proto::Malformed> {
        let head = match self.form {
            Form::Batch => borrowed::head(bytes)?,
            Form::Messages => Head::default(),
        };
        let stats = self.names.with(|names| match self.form {
            Form::Batch if !head.poke => {
                let mut rows = BatchReader::new(std::mem::take(&mut self.cache.lock()));
                borrowed::batch(bytes, |entry| rows.read(&entry, names))?;
                Ok::<_, proto::Malformed>(Stats::Rows(rows.finish()))
            }
            form => {
                let mut stats = Vec::new();
                let take = |entry: borrowed::Entry<'_>| stats.extend(names.observed(&entry));
                match form {
                    Form::Batch => _ = borrowed::batch(bytes, take)?,
                    Form::Messages => borrowed::messages(bytes, take)?,
                }
                Ok(Stats::Each(stats))
            }
        })?;
        let responses = match self.form {
            Form::Batch => None,
            Form::Messages => proto::responses::find(bytes),
        };
        Ok(Decoded { head, stats, responses })
    }
}

impl Decoder for Reader {
    type Item = Decoded;
    type Error = Status;

    fn decode(&mut self, source: &mut DecodeBuf<'_>) -> Result<Option<Decoded>, Status> {
        // This does not copy, because the message is contiguous.
        let bytes = bytes::Buf::copy_to_bytes(source, bytes::Buf::remaining(source));
        self.read(&bytes).map(Some).map_err(|error| Status::internal(error.to_string()))
    }
}
