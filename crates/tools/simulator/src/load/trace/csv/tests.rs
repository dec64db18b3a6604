use crate::load::Unit;
use crate::load::trace::Options;
use crate::load::trace::tests::{error, parse};
use std::time::Duration;

const OPTIONS: Options = Options {
    column: None,
    service: None,
    service_is_used: false,
    unit: None,
    fallback_unit: Some(Unit::Rps),
    interval: None,
    decimal: None,
    gaps_are_zero: None,
    duration_unit: None,
    has_duration: false,
};

/// The value of every minute.
fn minutes(text: &str, options: &Options) -> Vec<f64> {
    let profile = parse(text, options).unwrap_or_else(|error| panic!("{error:?}\n{text}"));
    profile.values.iter().copied().step_by(60).collect()
}

#[test]
fn layouts_of_spreadsheets_and_grafana_give_the_same_load() {
    for text in [
        "time,rps\n0,1.5\n60,1200\n120,0\n",
        "0,1.5\n60,1200\n120,0",
        "Zeit;Last\n0;1,5\n60;1.200\n120;0\n",
        "sep=;\nTraffic, May;;\n;;\nt;rps;\n0;1,5;\n\n60;1 200;\n120;0;\n;;\nTotal;1201,5;\n",
        "sep=,\n\"Time\",\"200\"\n0,1.50 req/s\n60,1.20K req/s\n120,0 req/s\n",
        "Shop traffic\nExported,2026-05-04\nminute,rps\n0,\"1.5\"\n1,\"1,200\"\n2,0\n",
        "# a comment\ntime\trps\n0\t1,5\n60\t1,2E+03\n120\t0\n",
        "time | rps\n0 | 1.5\n60 | 1200\n120 | 0\n",
        "time  rps\n0     1.5\n60    1200\n120   0\n",
        ",time,service,rps\n0,09:00,shop,1.5\n1,09:01,shop,1200\n2,09:02,shop,0\n",
        "rps,timestamp\n0,120\n1200,60\n1.5,0\n",
        "Date,Time,rps\n2026-05-04,23:59:00,1.5\n2026-05-05,00:00:00,1200\n2026-05-05,00:01:00,0\n",
        "time,rpm\n0,90\n60,72000\n120,0\n",
    ] {
        assert_eq!(minutes(text, &OPTIONS), [1.5, 1200.0, 0.0], "{text}");
    }
}

#[test]
fn timestamps_of_every_kind_give_the_same_load() {
    for times in [
        ["2026-02-01T23:59:00Z", "2026-02-02T00:00:00Z", "2026-02-02T00:01:00Z"],
        ["2026-10-25T02:59:00.000+02:00", "2026-10-25T02:00:00.000+01:00", "2026-10-25T02:01:00.000+01:00"],
        ["2026-10-25 02:59 CEST", "2026-10-25 02:00 CET", "2026-10-25 02:01 CET"],
        ["2026/02/01 23:59", "2026/02/02 00:00", "2026/02/02 00:01"],
        ["01.02.2026 23:59:00", "02.02.2026 00:00:00", "02.02.2026 00:01:00"],
        ["01/02/26 23:59", "02/02/26 00:00", "02/02/26 00:01"],
        ["2/1/2026, 11:59:00 PM", "2/2/2026, 12:00:00 AM", "2/2/2026, 12:01:00 AM"],
        ["Sun, 01 Feb 2026 23:59:00 GMT", "Mon, 02 Feb 2026 00:00:00 GMT", "Mon, 02 Feb 2026 00:01:00 GMT"],
        ["February 1, 2026 11:59 pm", "February 2, 2026 12:00 am", "February 2, 2026 12:01 am"],
        ["23:59", "0:00", "0:01"],
        ["1770000000", "1770000060", "1770000120"],
        ["1770000000000", "1770000060000", "1770000120000"],
        ["1770000000000000000", "1770000060000000000", "1770000120000000000"],
        ["46054,999306", "46055", "46055,000694"],
        ["0s", "1m", "1m60s"],
    ] {
        let text = format!("Time;rps\n{};1\n{};2\n{};3\n", times[0], times[1], times[2]);
        assert_eq!(minutes(&text, &OPTIONS), [1.0, 2.0, 3.0], "{text}");
    }
}

#[test]
fn a_single_column_has_one_row_per_interval() {
    for text in ["1.5\n2\n0.5\n", "load\n1,5\n2\n0,5\n", "1,5\n2,0\n0,5\n"] {
        assert_eq!(parse(text, &OPTIONS).unwrap().values, [1.5, 2.0, 0.5], "{text}");
        assert_eq!(minutes(text, &Options { interval: Some(Duration::from_secs(60)), ..OPTIONS }), [1.5, 2.0, 0.5]);
    }
}

#[test]
fn gaps_are_filled_as_configured_and_reported() {
    let text = "time,rps\n0,1\n60,\n120,3\n180,4\n300,NaN\n360,6\n";
    assert_eq!(minutes(text, &OPTIONS), [1.0, 1.0, 3.0, 4.0, 4.0, 4.0, 6.0]);
    assert_eq!(minutes(text, &Options { gaps_are_zero: Some(true), ..OPTIONS }), [1.0, 0.0, 3.0, 4.0, 0.0, 0.0, 6.0]);
    assert!(parse(text, &OPTIONS).unwrap().notes[1].ends_with("found 3, the first at line 3."));
}

#[test]
fn counts_are_spread_over_their_rows_and_short_rows_are_averaged() {
    assert_eq!(minutes("time,n\n0,120\n60,30\n", &Options { unit: Some(Unit::Requests), ..OPTIONS }), [2.0, 0.5]);
    assert_eq!(parse("time,rps\n0,1\n0.5,3\n1,4\n1.5,4\n", &OPTIONS).unwrap().values, [2.0, 4.0]);
}

#[test]
fn a_column_is_chosen_by_name_or_position() {
    let text = "Time,shop,Blog\n0,1,2\n60,3,4\n";
    assert!(error(text, &OPTIONS).starts_with("f: choose a column with --column or load.column: `shop`, `Blog`;"));
    for column in ["blog", "3"] {
        assert_eq!(minutes(text, &Options { column: Some(column.to_owned()), ..OPTIONS }), [2.0, 4.0]);
    }
}

#[test]
fn errors_name_the_line_and_the_cause() {
    for (text, expected) in [
        ("", "f: found no rows"),
        ("time,rps\n0,1\n\n60,many\n", "f:4: `many` is not a number"),
        ("time,rps\n0,1\n60,-1\n", "f:3: `-1` is not between"),
        ("time,cpu\n0,50%\n", "f:2: `50%` is not in requests"),
        ("time;rps\n0;1.234\n60;12\n", "f:2: `1.234` is ambiguous"),
        ("time,rps\n0,\"1,234\"\n", "f:2: `1,234` is ambiguous"),
        ("time;rps\n0;1,5\n60;2.5\n", "f:3: `2.5` is not a number with a decimal comma"),
        ("time,rps\n0,1\n60,2,5\n", "f:3: more than 2 fields"),
        ("time,rps\n0,1,5\n60,2,5\n", "f:2: more than 2 fields"),
        ("load\n1,5\n2,5\n", "f:1: one column name"),
        ("time,rps\n#REF!,1\n60,2\n", "f:2: `#REF!` is not a time"),
        ("concurrency,start\n1,2\n3,2\n", "f: choose a column"),
        ("time,rps\n0,1\nsoon,2\n", "f:3: `soon` is not a time"),
        ("time,rps\n0,1\n60,2\n60,3\n", "f:4: the same time as line 3"),
        ("time,rps\n2026-01-01,1\n2026-06-01,2\n", "f:3: the rows span"),
        ("time,rps\n0,1\n1e300,2\n", "f:3: `1e300` is not a time"),
        ("time,rps\n0,1 req/s\n60,2 cores\n", "f:3: `2 cores` has a different unit"),
    ] {
        let error = error(text, &OPTIONS);
        assert!(error.starts_with(expected), "{text}: {error}");
    }
}

#[test]
fn random_text_never_panics() {
    let pieces =
        ["1", "20", ",", ";", ".", "\n", "\n", " ", "\"", "e", "é", ":", "-", "time", "2026-01-02", "T", "sep="];
    let mut random = fastrand::Rng::with_seed(1);
    let mut accepted = 0;
    for _ in 0..500 {
        let text: String = (0..random.usize(..12)).map(|_| pieces[random.usize(..pieces.len())]).collect();
        if let Ok(profile) = parse(&text, &OPTIONS) {
            assert!(profile.values.iter().all(|value| value.is_finite() && *value >= 0.0), "{text}");
            accepted += 1;
        }
    }
    assert!(accepted > 0);
}
