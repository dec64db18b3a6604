//! Observes a body's size and outcome as it streams.

use crate::admission::limiter::departure::WaitingClient;
use crate::body::BodyError;
use crate::message::reason_code::ReasonCode;
use bytes::Bytes;
use http::HeaderMap;
use http_body::Frame;
use std::task::Poll;
use tokio::time::Instant;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ended {
    /// With its last byte.
    Whole,
    /// The sender failed.
    Broken,
    /// A timeout expired.
    Limit(ReasonCode),
    /// The reader dropped it.
    Left,
}

pub trait Meter: Send {
    /// Called for each data frame.
    fn passed(&mut self, bytes: usize);

    /// The body's trailers have passed.
    fn trailers(&mut self, _fields: &HeaderMap) {}

    /// Called before the end if the send timeout has passed.
    fn stalled(&mut self) {}

    /// Called once, when the body ends.
    fn ended(&mut self, how: Ended, at: Instant);
}

impl<M: Meter + ?Sized> Meter for Box<M> {
    #[inline]
    fn passed(&mut self, bytes: usize) {
        M::passed(self, bytes);
    }

    fn trailers(&mut self, fields: &HeaderMap) {
        M::trailers(self, fields);
    }

    fn stalled(&mut self) {
        M::stalled(self);
    }

    #[inline]
    fn ended(&mut self, how: Ended, at: Instant) {
        M::ended(self, how, at);
    }
}

/// Two meters, which are called in this order.
pub struct Both<A, B>(pub A, pub B);

impl<A: Meter, B: Meter> Meter for Both<A, B> {
    #[inline]
    fn passed(&mut self, bytes: usize) {
        self.0.passed(bytes);
        self.1.passed(bytes);
    }

    fn trailers(&mut self, fields: &HeaderMap) {
        self.0.trailers(fields);
        self.1.trailers(fields);
    }

    fn stalled(&mut self) {
        self.0.stalled();
        self.1.stalled();
    }

    #[inline]
    fn ended(&mut self, how: Ended, at: Instant) {
        self.0.ended(how, at);
        self.1.ended(how, at);
    }
}

/// The meter is dropped when the body ends.
impl<M: Meter> Meter for Option<M> {
    #[inline]
    fn passed(&mut self, bytes: usize) {
        self.iter_mut().for_each(|meter| meter.passed(bytes));
    }

    fn trailers(&mut self, fields: &HeaderMap) {
        self.iter_mut().for_each(|meter| meter.trailers(fields));
    }

    fn stalled(&mut self) {
        self.iter_mut().for_each(Meter::stalled);
    }

    #[inline]
    fn ended(&mut self, how: Ended, at: Instant) {
        if let Some(mut meter) = self.take() {
            meter.ended(how, at);
        }
    }
}

/// A stream that is cut after a long wait has wasted its slot, just as a response that never began has.
impl Meter for WaitingClient {
    fn passed(&mut self, _: usize) {}

    fn ended(&mut self, how: Ended, _: Instant) {
        match how {
            Ended::Whole => self.served(),
            Ended::Left => self.left(),
            Ended::Broken | Ended::Limit(_) => self.dismiss(),
        }
    }
}

#[derive(Default)]
pub(crate) struct Metered(Option<Box<dyn Meter>>);

impl Metered {
    pub(crate) fn by(meter: Box<dyn Meter>) -> Metered {
        Metered(Some(meter))
    }

    pub(crate) fn add(&mut self, meter: impl Meter + 'static) {
        self.0 = Some(Box::new(Both(meter, self.0.take())));
    }

    pub(crate) fn is_there(&self) -> bool {
        self.0.is_some()
    }

    /// Reports a poll's result. `end` is set if no frame follows.
    pub(crate) fn look(&mut self, polled: &Poll<Option<Result<Frame<Bytes>, BodyError>>>, end: Option<Ended>) {
        let (Some(meter), Poll::Ready(given)) = (&mut self.0, polled) else { return };
        match given {
            Some(Ok(frame)) => {
                meter.passed(frame.data_ref().map_or(0, Bytes::len));
                if let Some(fields) = frame.trailers_ref() {
                    meter.trailers(fields);
                }
                if let Some(how) = end {
                    self.end(how);
                }
            }
            Some(Err(BodyError::Limit(reason))) => self.end(Ended::Limit(*reason)),
            Some(Err(_)) => self.end(Ended::Broken),
            None => self.end(Ended::Whole),
        }
    }

    pub(crate) fn stalled(&mut self) {
        self.0.iter_mut().for_each(|meter| meter.stalled());
    }

    pub(crate) fn end(&mut self, how: Ended) {
        if let Some(mut meter) = self.0.take() {
            meter.ended(how, Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::body::Body;
    use http_body_util::BodyExt;
    use std::sync::mpsc::{Sender, channel};

    struct Recorder {
        bytes: usize,
        to: Sender<(usize, Ended)>,
    }

    impl Meter for Recorder {
        fn passed(&mut self, bytes: usize) {
            self.bytes += bytes;
        }

        fn ended(&mut self, how: Ended, _: Instant) {
            self.to.send((self.bytes, how)).unwrap();
        }
    }

    #[tokio::test]
    async fn a_body_reports_its_bytes_and_its_end_once() {
        let (to, ended) = channel();
        let metered = |body: Body| body.metered(Box::new(Recorder { bytes: 0, to: to.clone() }));
        let _ = metered(Body::full(Bytes::from_static(b"hello"))).collect().await;
        drop(metered(Body::empty()));
        drop(metered(Body::full(Bytes::from_static(b"unread"))));
        let all: Vec<_> = ended.try_iter().collect();
        assert_eq!(all, [(5, Ended::Whole), (0, Ended::Whole), (0, Ended::Left)]);
    }
}
