//! Process metrics, with the Prometheus clients' standard names.

use procfs::WithCurrentSystemInfo;
use procfs::process::Process;
use runtime::telemetry::prometheus;
use rustix::process::{Resource, getrlimit};

/// Writes the metrics that `/proc` provides, and skips the others.
pub(super) fn render(out: &mut String) {
    let Ok(process) = Process::myself() else { return };
    let Ok(stat) = process.stat() else { return };
    let seconds = |ticks| whole(ticks) / whole(procfs::ticks_per_second());
    write_one(out, "process_cpu_seconds_total", "counter", seconds(stat.utime + stat.stime));
    if let Some(limit) = getrlimit(Resource::Nofile).current {
        write_one(out, "process_max_fds", "gauge", whole(limit));
    }
    if let Ok(open) = process.fd_count() {
        write_one(out, "process_open_fds", "gauge", whole(open as u64));
    }
    write_one(out, "process_resident_memory_bytes", "gauge", whole(stat.rss_bytes().get()));
    if let Ok(boot) = procfs::boot_time_secs() {
        write_one(out, "process_start_time_seconds", "gauge", whole(boot) + seconds(stat.starttime));
    }
    write_one(out, "process_virtual_memory_bytes", "gauge", whole(stat.vsize));
}

#[expect(clippy::cast_precision_loss, reason = "the text form has only floats")]
fn whole(number: u64) -> f64 {
    number as f64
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
