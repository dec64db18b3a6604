//! `compare`: measures the components beside their peers.
//!
//! | job | module |
//! | --- | --- |
//! | the floor proxy, the relay, the backend, the load generator: processes of their own | [`floor`], [`relay`], [`direct`], [`load`] |
//! | what is measured, and how each of it is started | [`peers`] |
//! | what clients do, and how they share a round | [`clients`], [`turns`] |
//! | what is measured of it, row by row | [`rows`] |
//! | CPU time, memory, switches, from the kernel | [`accounts`] |
//! | the load for the profile-guided builds | [`training`] |
//! | figures, goals, tables | [`book`], [`goals`], [`report`] |
//!
//! Everything runs in one network namespace of its own, so ports are free.

mod accounts;
mod apart;
mod book;
mod clients;
mod crowd;
mod direct;
mod floor;
mod goals;
mod interval;
mod load;
mod options;
mod peers;
mod poller;
mod process;
mod quota;
mod relay;
mod report;
mod rows;
mod sample;
mod session;
mod stream;
mod summary;
mod training;
mod turns;
mod websocket;

// Only `benches/micro` uses it, but a development dependency cannot be optional.
use anyhow::Context;
#[cfg(feature = "micro")]
use criterion as _;
use load::Plan;
use options::{HELP, Options};
use session::Session;
use std::io::Write;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::Instant;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match run(&arguments) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("compare: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &[String]) -> anyhow::Result<ExitCode> {
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let address = |text: &str| text.parse::<SocketAddr>().with_context(|| format!("no address: {text}"));
    match words[..] {
        ["floor", listen, app] => floor::run(address(listen)?, address(app)?)?,
        ["relay", listen, app] => relay::run(address(listen)?, address(app)?)?,
        ["direct", listen] => direct::http1::run(address(listen)?)?,
        ["direct-http2", listen] => direct::http2::run(address(listen)?)?,
        ["app", journal, port] => sample::App::run(journal.as_ref(), port.parse()?)?,
        ["load", plan] => {
            let plan: Plan = serde_json::from_str(plan)?;
            println!("{}", serde_json::to_string(&load::http1::run(&plan)?)?);
        }
        ["load-http2", plan] => {
            let plan: Plan = serde_json::from_str(plan)?;
            println!("{}", serde_json::to_string(&load::http2::run(&plan)?)?);
        }
        // A container that builds the programs may make no namespace, but its ports are free.
        ["train", ..] if apart::is_possible() => return apart::run(arguments),
        ["train", ref programs @ ..] | [apart::WORD, "train", ref programs @ ..] => {
            programs.iter().try_for_each(|program| training::run(program))?;
        }
        ["needs", ..] => needs(&arguments[1..]),
        ["--help" | "-h"] => tell(HELP),
        ["--list"] => {
            let rows = rows::all().map(|row| format!("{:16} {}\n", row.name, row.about));
            tell(&rows.collect::<String>());
        }
        [apart::WORD, ..] => return compare(Options::parse(arguments[1..].iter().cloned())?),
        _ => {
            // Errors of the command line before anything is started.
            Options::parse(arguments.iter().cloned())?;
            return apart::run(arguments);
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Packages that have to be built for what is asked.
fn needs(arguments: &[String]) {
    let Ok(options) = Options::parse(arguments.iter().cloned()) else { return };
    let mut packages: Vec<&str> =
        rows::all().filter(|row| options.wants(row.name)).flat_map(|row| row.needs).copied().collect();
    let is_asked = |peer: &str| options.peers.is_empty() || options.peers.iter().any(|asked| asked == peer);
    if !options.quick && (is_asked("hyper") || is_asked("pingora")) {
        packages.push("baselines");
    }
    packages.sort_unstable();
    packages.dedup();
    packages.iter().for_each(|package| println!("{package}"));
}

fn compare(options: Options) -> anyhow::Result<ExitCode> {
    let began = Instant::now();
    process::prepare();
    std::fs::create_dir_all(&options.out)?;
    for tool in ["wrk", "oha", "h2load", "strace"].iter().filter(|tool| process::find(tool).is_none()) {
        eprintln!("MISSING `{tool}`: what it does is left out, or done by our own client");
    }
    let mut session = Session::new(options)?;
    for row in rows::all().filter(|row| session.options.wants(row.name)).collect::<Vec<_>>() {
        eprintln!("{:5.0} s  {}: {}", began.elapsed().as_secs_f64(), row.name, row.about);
        if let Err(error) = session.look_after_apps().and_then(|()| (row.run)(&mut session)) {
            let line = format!("{}: {error:#}", row.name);
            eprintln!("MISSING {line}");
            session.book.missing.push(line);
        }
    }
    let (book, options) = (&session.book, &session.options);
    let judged = report::judged(&goals::all(), book, options);
    let second_load = report::judged(&goals::under_second_load(book), book, options);
    let equal: Vec<_> = second_load.iter().filter(|goal| goal.figures.is_some()).cloned().collect();
    let (json, chart) = (options.out.join("compare.json"), options.out.join("compare.svg"));
    std::fs::write(&json, report::json::text(book, &judged, &equal, options)?)?;
    std::fs::write(&chart, report::chart::svg(&judged))?;
    std::fs::write(options.out.join("compare.md"), report::markdown::text(book, &judged, &equal))?;
    let mut text = format!("{}\n{}\n", report::table::figures(book), report::table::goals(&judged));
    if !equal.is_empty() {
        text.push_str("At an equal rate, or under oha (the goals apply to saturation):\n");
        text.push_str(&report::table::goals(&equal));
        text.push('\n');
    }
    for (what, lines) in [("missing", &book.missing), ("not counted", &book.dropped), ("note", &book.notes)] {
        lines.iter().for_each(|line| text.push_str(&format!("{what}: {line}\n")));
    }
    text.push_str(&format!("written: {} {} and compare.md\n", json.display(), chart.display()));
    let took = began.elapsed().as_secs_f64();
    text.push_str(&format!("{}, {took:.0} s\n", report::totals(&judged)));
    tell(&text);
    if options.pages {
        report::page::update_goodput(book)?;
        report::page::update_paced(book)?;
        report::page::update_ordinary(book)?;
    }
    if options.pages && options.only.is_empty() {
        report::page::update_results(book, &judged, &second_load)?;
    }
    Ok(ExitCode::SUCCESS)
}

/// On standard output; nobody has to read it to its end.
fn tell(text: &str) {
    let _ = std::io::stdout().write_all(text.as_bytes());
}
