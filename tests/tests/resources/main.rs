//! Limits on latency, CPU time and memory. Every test calls `cpu::reserve`, so they run one at a time.

mod bursts;
mod cold_start;
mod held_requests;
mod scraping;
mod sidecar;
mod snapshots;
