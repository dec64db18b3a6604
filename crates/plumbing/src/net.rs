//! The released paths below `net`.

pub mod fds {
    pub use ::runtime::net::fds::{Budget, Room, Taken, raise};
}

pub mod listen {
    pub use ::runtime::net::listen::{listen, parse_address};
}

pub mod socket {
    pub use http_proxy::net::socket::Socket;

    pub mod keepalive {
        pub use ::runtime::net::keepalive::{on_listener, on_upstream};
    }
}

pub mod tls {
    pub use ::runtime::tls::CertifiedKey;
    pub use ::runtime::tls::pem::certified_key;
    pub use http_proxy::net::tls::{
        Acceptor, CHECK_EVERY, CHECK_EVERY_STRICT, HANDSHAKE_TIMEOUT, HANDSHAKE_TIMEOUT_STRICT, HANDSHAKES_MAX,
        Settings, Version,
    };

    pub mod client {
        pub use ::runtime::tls::client::{Connector, InMemory, Stream, Verify};
    }

    pub mod names {
        pub use http_proxy::net::tls::names::{Chosen, curves, suites};
    }

    pub mod upstream {
        pub use http_proxy::net::tls::upstream::{Roots, UpstreamTls};
    }

    pub mod variables {
        pub use http_proxy::net::tls::variables::read;
    }
}
