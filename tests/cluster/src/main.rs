//! What the cluster tests run in pods.
//!
//! | command | what |
//! | --- | --- |
//! | none | an app on ports 8080 and 9090 |
//! | `stopping` | an app that measures its time to stop |
//! | `once URL` | one timed request |
//! | `burst URL N` | N requests at once |
//! | `impatient URL RATE SECONDS` | RATE requests a second, each given up after 2 s |
//! | `load URL RATE` | RATE POSTs a second until `/tmp/stop` exists |
//! | `kept URL` | in each HTTP version, 20 POSTs a second from clients that keep their connections, until `/tmp/stop` exists |
//! | `websocket URL N SECONDS` | N connections that expect an echo |

mod app;
mod client;
mod ledger;
mod pool;
mod stopping;

use std::time::{SystemTime, UNIX_EPOCH};

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let report = match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => return app::serve().await,
        ["stopping"] => return stopping::serve().await,
        ["once", url] => client::once(url.parse()?).await?,
        ["burst", url, count] => client::burst(url.parse()?, count.parse()?).await,
        ["impatient", url, rate, seconds] => client::impatient(url.parse()?, rate.parse()?, seconds.parse()?).await,
        ["load", url, rate] => client::load(url.parse()?, rate.parse()?).await,
        ["kept", url] => client::kept(url.parse()?).await,
        ["websocket", url, count, seconds] => client::websockets(url, count.parse()?, seconds.parse()?),
        _ => anyhow::bail!("unknown command: {arguments:?}"),
    };
    println!("{report}");
    Ok(())
}

async fn is_http2(stream: &tokio::net::TcpStream) -> bool {
    let mut start = [0; 3];
    stream.peek(&mut start).await.is_ok() && start == *b"PRI"
}

fn unix_seconds() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64()
}
