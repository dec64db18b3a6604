//! The released paths below `config`.

pub mod env {
    pub use ::runtime::config::env::{Env, help_or_version};
}

pub mod errors {
    pub use ::runtime::config::errors::ConfigErrors;
}

pub mod http1 {
    pub use http_proxy::config::http1::{Http1, SETTING};
}

pub mod token {
    pub use ::runtime::config::token::headers;
}
