//! Ends a gRPC, gRPC-Web or Connect response with a status, so that its client knows whether to reconnect.

use crate::message::fields::Fields;
use crate::message::grpc_status::{self, Rpc};
use crate::message::name::Name;
use crate::message::reason_code::ReasonCode;
use crate::protocol::grpc::{PREFIX_BYTES, framed};
use bytes::{Bytes, BytesMut};
use http_body::Frame;

/// The flags of the message that holds a call's status.
const CONNECT_END: u8 = 0x02;
const GRPC_WEB_END: u8 = 0x80;

/// Follows the messages of a response. All three protocols prefix a message with its flags and its length.
#[derive(Clone, Copy, Debug)]
pub struct RpcStream {
    protocol: Rpc,
    /// The bytes that have passed of the current message's prefix.
    prefix_bytes: u8,
    /// The length as far as the prefix has passed, and then the bytes of the message that are still to come.
    left: u32,
    /// We cannot add a message, because the body is encoded or the app has sent its status.
    is_sealed: bool,
}

impl RpcStream {
    /// `None` unless this is the head of a call's response that may go on for ever.
    #[inline]
    pub fn of(response_headers: &Fields) -> Option<RpcStream> {
        let protocol = Rpc::of(response_headers)?;
        if response_headers.has(Name::ContentLength) {
            return None;
        }
        let is_encoded = response_headers.get(Name::ContentEncoding).is_some_and(|coding| coding != b"identity");
        Some(RpcStream { protocol, is_sealed: is_encoded || protocol == Rpc::GrpcWebText, ..RpcStream::grpc() })
    }

    pub(crate) fn grpc() -> RpcStream {
        RpcStream { protocol: Rpc::Grpc, prefix_bytes: 0, left: 0, is_sealed: false }
    }

    /// Follows the body's next data.
    pub(super) fn pass(&mut self, mut data: &[u8]) {
        while !self.is_sealed
            && let Some((&byte, rest)) = data.split_first()
        {
            if usize::from(self.prefix_bytes) == PREFIX_BYTES {
                let count = data.len().min(self.left as usize);
                self.left -= count as u32;
                data = &data[count..];
            } else {
                match self.prefix_bytes {
                    0 => self.is_sealed = byte & (CONNECT_END | GRPC_WEB_END) != 0,
                    _ => self.left = self.left << 8 | u32::from(byte),
                }
                self.prefix_bytes += 1;
                data = rest;
            }
            if usize::from(self.prefix_bytes) == PREFIX_BYTES && self.left == 0 {
                self.prefix_bytes = 0;
            }
        }
    }

    /// True if the call can end here without damage to a message.
    pub(super) fn is_between_messages(&self) -> bool {
        self.prefix_bytes == 0 && !self.is_sealed
    }

    /// The frame with the status of `reason`. Only gRPC's trailers can follow a part of a message.
    pub(super) fn last_frame(self, reason: ReasonCode) -> Option<Frame<Bytes>> {
        let text = reason.text();
        let (flags, status) = match self.protocol {
            Rpc::Grpc => return Some(Frame::trailers(grpc_status::trailers_of_cut_call(reason))),
            _ if !self.is_between_messages() => return None,
            Rpc::GrpcWeb | Rpc::GrpcWebText => {
                let code = grpc_status::of_cut_call(reason);
                (
                    GRPC_WEB_END,
                    format!("grpc-status: {code}\r\ngrpc-message: {text}\r\nx-zeroscale-reason: {reason}\r\n"),
                )
            }
            Rpc::Connect => {
                let code = grpc_status::connect_name(grpc_status::of_cut_call(reason));
                let error = format!(r#"{{"code":"{code}","message":"{text}"}}"#);
                (CONNECT_END, format!(r#"{{"error":{error},"metadata":{{"x-zeroscale-reason":["{reason}"]}}}}"#))
            }
        };
        let mut message = BytesMut::from(framed(status.as_bytes()));
        message[0] = flags;
        Some(Frame::data(message.freeze()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderMap;
    use http::header::CONTENT_TYPE;

    fn stream(media_type: &str, more: &[(&'static str, &str)]) -> Option<RpcStream> {
        let mut fields = HeaderMap::from_iter([(CONTENT_TYPE, media_type.parse().unwrap())]);
        for (name, value) in more {
            fields.insert(*name, value.parse().unwrap());
        }
        RpcStream::of(&Fields::from_map(&fields))
    }

    #[test]
    fn the_ends_of_messages_are_found_however_the_data_is_split() {
        let mut draw = fastrand::Rng::with_seed(1);
        for _ in 0..200 {
            let mut body = Vec::new();
            let mut ends = vec![0];
            for _ in 0..draw.usize(1..6) {
                let length = draw.choice([0, 1, 5, 255, 256, 70_000]).unwrap();
                body.extend_from_slice(&framed(&vec![draw.u8(..); length]));
                ends.push(body.len());
            }
            let mut stream = stream("application/connect+proto", &[]).unwrap();
            let mut passed = 0;
            while passed < body.len() {
                let count = draw.choice([1, 2, 5, 300, 16_384]).unwrap().min(body.len() - passed);
                stream.pass(&body[passed..][..count]);
                passed += count;
                assert_eq!(stream.is_between_messages(), ends.contains(&passed));
                assert_eq!(stream.last_frame(ReasonCode::Draining).is_some(), ends.contains(&passed));
            }
        }
    }

    #[test]
    fn no_status_is_added_to_an_encoded_body_or_after_the_apps_own() {
        let mut ended = stream("application/connect+json", &[]).unwrap();
        ended.pass(b"\x02\0\0\0\x02{}");
        let compressed = stream("application/grpc-web+proto", &[("content-encoding", "gzip")]).unwrap();
        for stream in [ended, compressed, stream("application/grpc-web-text", &[]).unwrap()] {
            assert!(stream.last_frame(ReasonCode::Draining).is_none(), "{stream:?}");
        }
        assert!(stream("application/grpc", &[("content-length", "5")]).is_none());
        assert!(stream("text/event-stream", &[]).is_none());
    }

    #[test]
    fn the_texts_need_no_escapes() {
        for reason in [ReasonCode::Draining, ReasonCode::StreamInterrupted, ReasonCode::IdleTimeout] {
            assert!(reason.text().bytes().all(|byte| byte.is_ascii_alphabetic() || b" ,'".contains(&byte)), "{reason}");
        }
    }
}
