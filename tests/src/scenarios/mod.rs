//! Experiments that take a size: tests run them small, and campaigns at full size. Only campaigns judge
//! their goals for speed.

pub mod cost;
pub mod early_answer;
pub mod fidelity;
pub mod floods;
pub mod held;
pub mod leaving;
pub mod local;
pub mod mixed_fidelity;
pub mod pod_end;
pub mod reuse;
pub mod scraped;
pub mod smuggling;
pub mod soak;
pub mod stat_load;
pub mod wake_signal;
pub mod waves;
