//! Limits on CPU time and memory, and what bursts leave behind.

mod bursts;
mod cold_start;
mod held_requests;
mod scraping;
mod sidecar;
mod snapshots;
mod uptime;
