//! Process metrics, with the Prometheus clients' standard names.

use runtime::telemetry::prometheus;
use std::fs;

/// `USER_HZ`, the unit of times in `/proc`, which is 100 on Linux.
const TICKS_PER_SECOND: f64 = 100.0;

/// Writes the metrics that `/proc` provides, and skips the others.
pub(super) fn render(out: &mut String) {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let Some(fields) = fields(&stat) else { return };
    let number = |at: usize| fields.get(at).and_then(|field| field.parse::<u64>().ok()).unwrap_or_default();
    let started = boot_time().map(|boot| boot + seconds(number(19)));
    write_one(out, "process_cpu_seconds_total", "counter", seconds(number(11) + number(12)));
    if let Some(limit) = open_limit() {
        write_one(out, "process_max_fds", "gauge", limit);
    }
    if let Ok(open) = fs::read_dir("/proc/self/fd") {
        // One descriptor is this directory listing's own.
        write_one(out, "process_open_fds", "gauge", whole(open.count().saturating_sub(1) as u64));
    }
    if let Some(kib) = resident_kib() {
        write_one(out, "process_resident_memory_bytes", "gauge", whole(kib * 1024));
    }
    if let Some(started) = started {
        write_one(out, "process_start_time_seconds", "gauge", started);
    }
    write_one(out, "process_virtual_memory_bytes", "gauge", whole(number(20)));
}

/// The fields from the third (state) on. The second is the process name, which can contain any character.
fn fields(stat: &str) -> Option<Vec<&str>> {
    let (_, rest) = stat.rsplit_once(')')?;
    Some(rest.split_whitespace().collect())
}

fn seconds(ticks: u64) -> f64 {
    whole(ticks) / TICKS_PER_SECOND
}

#[expect(clippy::cast_precision_loss, reason = "the text form has only floats")]
fn whole(number: u64) -> f64 {
    number as f64
}

/// `stat` counts in pages, whose size differs between kernels.
fn resident_kib() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.split_whitespace().next()?.parse().ok()
}

fn boot_time() -> Option<f64> {
    let stat = fs::read_to_string("/proc/stat").ok()?;
    let line = stat.lines().find_map(|line| line.strip_prefix("btime "))?;
    line.trim().parse().ok()
}

fn open_limit() -> Option<f64> {
    let limits = fs::read_to_string("/proc/self/limits").ok()?;
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files"))?;
    line.split_whitespace().next()?.parse().ok()
}

fn write_one(out: &mut String, name: &str, kind: &str, value: f64) {
    let help = match name {
        "process_cpu_seconds_total" => "Total user and system CPU time spent in seconds.",
        "process_max_fds" => "Maximum number of open file descriptors.",
        "process_open_fds" => "Number of open file descriptors.",
        "process_resident_memory_bytes" => "Resident memory size in bytes.",
        "process_start_time_seconds" => "Start time of the process since unix epoch in seconds.",
        _ => "Virtual memory size in bytes.",
    };
    prometheus::header(out, name, help, kind);
    prometheus::sample(out, name, "", super::text::go_float(value));
}
