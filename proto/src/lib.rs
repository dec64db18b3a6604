//! Protobuf messages for [`stats`], their gRPC calls ([`push`], [`report`]), [`readiness`]
//! announcements, [`health`] checks and KEDA's [`externalscaler`] protocol.
//!
//! They are generated from this crate's `.proto` files and committed, so a build needs no `protoc`.
//! After editing one, run `UPDATE_GENERATED=1 cargo test --test generated`. Never change or reuse a
//! field number.

pub mod balance;
pub mod borrowed;
pub mod externalscaler;
pub mod health;
pub mod push;
pub mod readiness;
pub mod report;
pub mod responses;
pub mod stats;

use prost::Message;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The message exceeds the size limit.
    #[error("message of {bytes} bytes exceeds the limit of {most}")]
    TooLong { bytes: usize, most: usize },
    #[error("the message ends in the middle of a field")]
    CutOff,
    /// The bytes are not valid protobuf.
    #[error("{0}")]
    Format(#[from] prost::DecodeError),
}

/// Reads one message of at most `most` bytes.
///
/// # Errors
/// If the message is too long or malformed.
pub fn decode<M: Message + Default>(bytes: &[u8], most: usize) -> Result<M, Malformed> {
    if bytes.len() > most {
        return Err(Malformed::TooLong { bytes: bytes.len(), most });
    }
    Ok(M::decode(bytes)?)
}

/// Encodes a message, omitting zero values, with fields in number order.
pub fn encode<M: Message>(message: &M) -> Vec<u8> {
    message.encode_to_vec()
}
