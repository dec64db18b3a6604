//! The released paths below `admission`.

pub mod drain {
    pub use http_proxy::admission::drain::Drain;
}

pub mod limiter {
    pub use http_proxy::admission::limiter::{Acquisition, Asked, LetGo, Limiter, Permit, RequeueCause, Waiting};
    pub use http_proxy::released::requeue::Back;
}

pub mod quota {
    pub use ::runtime::quota::{Permit, Quota};
}
