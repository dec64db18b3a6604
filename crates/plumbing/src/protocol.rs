//! The released paths below `protocol`.

pub mod grpc {
    pub use http_proxy::protocol::grpc::{Call, CallError, Link, unary};

    pub mod stream {
        pub use crate::released::grpc_stream::{Event, Opening, Stream};
    }
}

pub mod h1 {
    pub use crate::released::handler::{Conditions, Handler, resume, serve};
    pub use http_proxy::message::convert::Withheld;
    pub use http_proxy::protocol::h1::{
        BodyError, Break, Connection, DisconnectHint, Doubt, Guess, Hold, Incoming, Interim, Malformed, NotUpgraded,
        OnUpgrade, Received, Settings, Upgraded,
    };
    pub use http_proxy::released::connection::{Options, Outgoing, SendError};
    pub use http_proxy::released::fast_path::{Called, Relay, Source};
    pub use http_proxy::released::fast_request::{FastRequest, Rules};
    pub use http_proxy::released::handler::{Answered, Answering, End, Held, RequestHandler, Resumed, Turn};

    pub mod fuzzing {
        pub use http_proxy::protocol::h1::fuzzing::{
            End, Head, Read, read_answer, read_request, write_answer, write_request,
        };
    }

    pub mod limits {
        pub use http_proxy::protocol::h1::limits::{
            ANSWER_HEAD_BYTES_MAX, BUFFER_BYTES, BUFFERS_KEPT, BUFFERS_LENT, CHUNK_DIGITS_MAX, CHUNK_LINE_BYTES_MAX,
            DRAIN_BYTES_MAX, DRAIN_TIME_MAX, FIELDS_MAX, FIELDS_USUAL, FLAT_BYTES_MAX, GONE_STEP, INTERIM_MAX,
            LINGER_QUIET_MAX, LINGER_TIME_MAX, QUEUED_BYTES_MAX, READ_AHEAD_BYTES_MAX, SPLICED_BYTES_MAX,
            SPLICED_BYTES_MIN, TRAILER_BYTES_MAX, TRAILERS_MAX, UNREAD_BYTES_MAX,
        };
    }
}

pub mod http2 {
    pub use http_proxy::protocol::http2::{Error, Incoming, Reason};

    pub mod fuzzing {
        pub use http_proxy::protocol::http2::fuzzing::{Bare, Stream, check_hpack};
    }
}

pub mod websocket {
    pub use http_proxy::protocol::websocket::{Frames, GOING_AWAY};

    pub mod accept {
        pub use http_proxy::protocol::websocket::accept::{accept, accept_of};
    }

    pub mod client {
        pub use http_proxy::protocol::websocket::client::{Client, Event};
    }
}
