//! The released paths below `runtime`.

pub mod alarm {
    pub use ::runtime::alarm::Alarm;
}

pub mod clock {
    pub use ::runtime::clock::{at, from_wall, now, ticks, to_wall, wall_offset_nanos};
}

pub mod critical {
    pub use ::runtime::critical::{ended, spawn, watch};
}

pub mod shutdown {
    pub use ::runtime::shutdown::Shutdown;
}

pub mod signals {
    pub use ::runtime::signals::{Ending, Signals};
}

pub mod wheel {
    pub use http_proxy::scheduling::wheel::{Sleep, TICK, Wheel};
}
