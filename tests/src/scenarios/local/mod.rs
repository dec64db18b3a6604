//! Scenarios for the all-in-one `zeroscale` program.

pub mod burst;
pub mod burst_memory;
pub mod cold_start;
pub mod crashes;
pub mod idle;
pub mod kills;
pub mod leavers;
pub mod many_services;
pub mod orphans;
pub mod start_failures;
pub mod uptime;
pub mod zero_and_back;
