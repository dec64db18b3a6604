//! The autoscaler and the links that bring it stats.

mod file_platform;
mod hung_activator;
mod keda;
mod program;
mod record;
mod scrape;
mod state;
mod stats_grpc;
mod stats_websocket;
mod wake_rate;
mod why;

/// Puts each of the program's listeners on a free port, so that tests can run side by side.
const FREE: [(&str, &str); 4] = [
    ("ZEROSCALE_STATS_LISTEN", "127.0.0.1:0"),
    ("ZEROSCALE_ADMIN_LISTEN", "127.0.0.1:0"),
    ("ZEROSCALE_WEBSOCKET_LISTEN", "127.0.0.1:0"),
    ("PROFILING_PORT", "0"),
];
