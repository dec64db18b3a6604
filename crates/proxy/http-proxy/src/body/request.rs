//! A request body as it is kept for further attempts.

use super::replay::{PREFIX_BYTES_MAX, ReplayBody};
use super::{Body, Kind};
use crate::admission::budget::Budget;
use bytes::Bytes;
use http_body::Body as _;
use std::sync::Arc;

pub enum RequestBody {
    Empty,
    /// It has come with its head, and so needs no buffer.
    Arrived {
        bytes: Bytes,
        is_sized: bool,
    },
    Streamed(ReplayBody),
}

impl RequestBody {
    /// Buffers the start of a streamed body within `budget`.
    #[inline]
    pub fn within(body: Body, budget: &Arc<Budget>) -> RequestBody {
        RequestBody::of(body, |body| Some(ReplayBody::within(body, budget)))
    }

    /// See [`ReplayBody::for_retry`].
    #[inline]
    pub fn for_retry(body: Body, bytes_max: impl FnOnce(&Body) -> usize) -> RequestBody {
        RequestBody::of(body, |body| {
            let bytes_max = bytes_max(&body);
            ReplayBody::for_retry(body, bytes_max)
        })
    }

    #[inline]
    fn of(mut body: Body, buffer: impl FnOnce(Body) -> Option<ReplayBody>) -> RequestBody {
        if body.is_end_stream() {
            return RequestBody::Empty;
        }
        let is_sized = matches!(body.kind, Kind::Full(_));
        match &mut body.kind {
            Kind::Full(Some(bytes)) | Kind::Unsized(Some(bytes)) if !body.meter.is_there() => {
                RequestBody::Arrived { bytes: std::mem::take(bytes), is_sized }
            }
            _ => buffer(body).map_or(RequestBody::Empty, RequestBody::Streamed),
        }
    }

    /// The body from its start. It invalidates the earlier ones.
    #[inline]
    pub fn rewound(&self) -> Body {
        match self {
            RequestBody::Empty => Body::empty(),
            RequestBody::Arrived { bytes, is_sized } => Body::arrived(bytes.clone(), *is_sized),
            RequestBody::Streamed(body) => Body::replay(body.view()),
        }
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        matches!(self, RequestBody::Empty)
    }

    #[inline]
    pub fn streamed(&self) -> Option<&ReplayBody> {
        if let RequestBody::Streamed(body) = self { Some(body) } else { None }
    }

    /// The bytes that it holds outside any budget.
    #[inline]
    pub fn arrived_bytes(&self) -> usize {
        if let RequestBody::Arrived { bytes, .. } = self { bytes.len() } else { 0 }
    }

    /// True if the whole body is known to fit the prefix.
    #[inline]
    pub(crate) fn fits_prefix(&self) -> bool {
        self.streamed().map_or(self.arrived_bytes() <= PREFIX_BYTES_MAX, ReplayBody::fits_prefix)
    }

    /// True while the whole body can be sent again.
    #[inline]
    pub fn is_buffered(&self) -> bool {
        self.streamed().is_none_or(ReplayBody::can_be_sent_again)
    }

    /// Stops buffering, because no retry will follow.
    #[inline]
    pub fn commit(&self) {
        self.streamed().inspect(|body| body.commit());
    }

    /// Lets go of the read buffer that an arrived body may lie in, before a wait that may be long.
    pub fn shrink(&mut self) {
        // Both codecs have copied a shorter body.
        const SHARED_BYTES_MIN: usize = 4 << 10;
        if let RequestBody::Arrived { bytes, .. } = self
            && bytes.len() >= SHARED_BYTES_MIN
        {
            *bytes = Bytes::copy_from_slice(bytes);
        }
    }
}
