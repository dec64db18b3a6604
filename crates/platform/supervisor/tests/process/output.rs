//! Forwarding and rate-limiting the output of apps.

use crate::support::{Harness, apps, command, eventually};
use std::time::Duration;

#[tokio::test]
async fn lines_of_both_streams_are_passed_on() {
    let app = apps::python(
        r#"
log("to stdout")
print("to stderr", file=sys.stderr, flush=True)
sys.stdout.buffer.write(b"not \xff text\r\n")
sys.stdout.buffer.flush()
serve(listen())
"#,
    );
    let harness = Harness::start(app);
    harness.want(1).await;
    harness.until_ready(1).await;
    harness.until_logged("out: to stdout").await;
    harness.until_logged("err: to stderr").await;
    harness.until_logged("out: not \u{fffd} text").await;
    harness.end().await;
}

#[tokio::test]
async fn a_flood_is_rate_limited_and_counted_and_does_not_stop_the_app() {
    let flood = "for i in $(seq 3); do head -c 2000000 /dev/zero | tr '\\0' 'y'; echo; done; \
                 yes | head -c 20000000; echo the end >&2; sleep 1000";
    let harness = Harness::with(command(&["sh", "-c", flood]), |config| {
        config.output.rate = 10_000;
        config.output.burst = 50_000;
        config.output.line_limit = 1000;
    });
    harness.want(1).await;
    harness.until_logged("err: the end").await;
    harness.until_logged("lines dropped").await;
    let logged = harness.lines();
    let bytes: usize = logged.iter().map(String::len).sum();
    println!("{} lines, {bytes} bytes of 26 MB", logged.len());
    assert!(bytes < 200_000, "{bytes}");
    assert!(logged.iter().all(|line| line.len() <= 1000 + "out: ".len()));
    harness.end().await;
}

#[tokio::test]
async fn the_last_line_of_an_ended_app_is_not_lost() {
    let app = command(&["sh", "-c", "printf 'no line end' >&2; exit 1"]);
    let harness = Harness::with(app, |config| config.backoff.first = Duration::from_millis(5));
    harness.want(1).await;
    harness.until_logged("err: no line end").await;
    let view = harness.until("a failed start", |view| view.start_failure.is_some()).await;
    let text = &view.start_failure.as_ref().unwrap().text;
    assert!(text.contains("its last line on stderr: no line end"), "{text}");
    harness.end().await;
}

#[tokio::test]
async fn the_end_of_a_flood_is_passed_on_and_every_other_line_is_passed_on_or_counted() {
    const LINES: usize = 30_000;
    // The app lives on, exits, or exits and leaves its pipes open to a process that has escaped.
    for afterwards in ["sleep 1000", "exit 1", "setsid sleep 1000 & exit 1"] {
        let script =
            format!("seq -f 'DEBUG loading class number %g from the archive' {LINES}; echo FATAL; {afterwards}");
        let harness = Harness::with(command(&["sh", "-c", &script]), |config| {
            config.output.rate = 50_000;
            config.output.burst = 50_000;
            config.backoff.first = Duration::from_secs(3600);
            config.backoff.cap = Duration::from_secs(3600);
        });
        harness.want(1).await;
        harness.until_logged("out: FATAL").await;
        let passed = || -> Vec<usize> {
            harness
                .lines()
                .iter()
                .filter_map(|line| line.strip_prefix("out: DEBUG")?.split(' ').nth(4)?.parse().ok())
                .collect()
        };
        let dropped = || -> usize {
            let count =
                |line: &String| line.strip_prefix("note: ")?.split_once(" lines dropped")?.0.parse::<usize>().ok();
            harness.lines().iter().filter_map(count).sum()
        };
        eventually(afterwards, || passed().len() + dropped() == LINES).await;
        assert!(dropped() > 0 && passed().is_sorted(), "{afterwards}");
        assert!(passed().ends_with(&Vec::from_iter(LINES - 500..=LINES)), "{afterwards}");
        harness.end().await;
    }
}
