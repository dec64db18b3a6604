use super::*;
use flate2::write::GzEncoder;
use std::io::Write;

pub(super) fn parse(bytes: impl AsRef<[u8]>, options: &Options) -> Result<Profile, Error> {
    super::parse(Stream::new(bytes.as_ref())?, options)
}

pub(super) fn error(bytes: impl AsRef<[u8]>, options: &Options) -> String {
    parse(bytes, options).expect_err("it is invalid").in_file(Path::new("f"))
}

/// The requests, the seconds that they span, and their mean duration in milliseconds.
fn totals(bytes: impl AsRef<[u8]>, options: &Options) -> (f64, usize, Option<u128>) {
    let profile = parse(&bytes, options);
    let profile = profile.unwrap_or_else(|error| panic!("{error:?}\n{}", String::from_utf8_lossy(bytes.as_ref())));
    let duration = profile.request_duration.map(|duration| duration.as_millis());
    (profile.values.iter().sum::<f64>().round(), profile.values.len(), duration)
}

fn with_unit(unit: Unit) -> Options {
    Options { unit: Some(unit), ..Options::default() }
}

fn of_service(name: &str) -> Options {
    Options { service: Some(name.to_owned()), ..Options::default() }
}

fn per_minute(name: &str, values: &[u64]) -> String {
    let rows = values.iter().enumerate().map(|(minute, value)| format!("2026-05-04 09:{minute:02}:00,{value}\n"));
    format!("Time,\"{}\"\n{}", name.replace('"', "\"\""), rows.collect::<String>())
}

/// 100 requests, not in order, of which the last arrives in the 30th second.
fn log(header: &str, line: impl Fn(u32) -> String) -> String {
    let lines = (0..100).map(|n| line(n * n % 30 + u32::from(n == 5) * 4) + "\n");
    format!("{header}{}", lines.collect::<String>())
}

#[test]
fn a_code_page_is_read_only_where_it_cannot_change_a_value() {
    let options = with_unit(Unit::Requests);
    let rows = b"Zeit;Aufrufe f\xfcr M\xfcnchen\r\n09:00;100\r\n09:01;200\r\n";
    assert_eq!(totals(rows, &options).0, 300.0);
    for (bytes, line) in [
        (b"Zeit;Aufrufe\n09:00;1\xa0000\n09:01;200\n09:02;300\n".to_vec(), "f:2:"),
        ([&rows[..], b"09:02;1\xa0000\r\n"].concat(), "f:4:"),
        (rows.iter().flat_map(|byte| [*byte, 0]).collect(), "f:"),
        (b"PK\x03\x04\x14\0".to_vec(), "f:"),
    ] {
        let error = error(bytes, &options);
        assert!(error.starts_with(line) && error.ends_with(" UTF-8"), "{error}");
    }
}

#[test]
fn a_name_gives_the_unit() {
    for (name, requests) in [
        ("requests", 360.0),
        ("RequestCount", 360.0),
        ("count", 360.0),
        ("Total requests", 360.0),
        ("requests per hour", 6.0),
        ("req/min", 360.0),
        ("Requests/s", 21_600.0),
        (r#"sum(rate(http_requests_total{status="error"}[5m]))"#, 21_600.0),
        ("rate(http_request_duration_seconds_count[1m])", 21_600.0),
    ] {
        assert_eq!(totals(per_minute(name, &[120, 60, 180]), &Options::default()), (requests, 180, None), "{name}");
    }
}

#[test]
fn an_ambiguous_column_is_an_error_that_names_the_flag() {
    let uneven = [20, 60, 30, 10, 50, 20];
    let rising = [10, 20, 30, 40, 50, 60];
    let unclear = ["value", "load", "CPUUtilization", "cpu", "cpu %", "error rate", "requests per day", "User Count"];
    let derived = ["rate(requests_total[1m]) * 60", "increase(requests_total[5m])", "duration_ms", "requests_total"];
    let cases = unclear.into_iter().chain(derived).map(|name| (name, uneven));
    for (name, values) in cases.chain([("requests", rising), ("Total Request Count", rising)]) {
        let text = per_minute(name, &values);
        let error = error(&text, &Options::default());
        assert!(error.starts_with("f: cannot tell the unit of `") && error.contains("--unit"), "{name}: {error}");
        assert_eq!(totals(&text, &with_unit(Unit::Requests)).0, values.iter().sum::<u64>() as f64, "{name}");
    }
    for text in ["time,status,Anzahl\n0,200,5\n60,200,7\n", "time,status_200,status_500\n0,5,1\n60,7,0\n"] {
        assert!(error(text, &Options::default()).contains("--column"), "{text}");
    }
}

#[test]
fn a_counter_gives_its_increases() {
    for (values, requests) in [
        ([5_000_000_000, 5_000_000_120, 5_000_000_120, 5_000_000_300, 5_000_000_360], 360.0),
        ([900, 1000, 1100, 50, 150], 350.0),
        // One of several counters in a sum is reset.
        ([90_000, 90_100, 90_200, 45_000, 45_100], 300.0),
    ] {
        assert_eq!(totals(per_minute("http_requests_total", &values), &Options::default()), (requests, 240, None));
    }
    let text = per_minute("http_requests_total", &[1, 2, 3]);
    assert!(parse(&text, &with_unit(Unit::Requests)).unwrap().notes[1].contains("cumulative counter"));
    let cpu = parse(per_minute("container_cpu_usage_seconds_total", &[100, 130]), &Options::default()).unwrap();
    assert_eq!((cpu.unit.demand(), cpu.values[0]), (crate::load::Demand::Cpu, 0.5));
}

#[test]
fn every_log_gives_its_requests_in_every_encoding() {
    let combined =
        |second| format!(r#"::1 - - [04/May/2026:09:00:{second:02} +0200] "GET /a] HTTP/1.1" 200 5 "-" "x 1.250""#);
    let iso = |second| format!("2026-05-04T09:00:{second:02}.5Z");
    let starting = "nginx: [notice] starting\n";
    for (text, duration) in [
        (log(starting, combined), None),
        (log("", |second| combined(second).replace(r#" "-" "x 1.250""#, "")), None),
        (log("", |second| combined(second) + " 312 0.250 [shop-80] [] 10.0.0.1:80 5 0.100 200"), Some(250)),
        (log("", |second| combined(second) + r#" "-" rt=0.250 uct="0.001""#), Some(250)),
        (
            log("{\"level\":\"INFO\",\"timestamp\":\"2020-01-01T00:00:00Z\"}\n", |second| {
                format!(r#"{{"time":"{}","status":200,"duration_ms":250.000}}"#, iso(second))
            }),
            Some(250),
        ),
        (
            log("", |second| format!(r#"{{"ts":{}.25,"request":{{}},"duration":0.25}}"#, 1_770_000_000 + second)),
            Some(250),
        ),
        (
            log("", |second| format!(r#"{{"ts":{}.5,"request":{{}},"duration":"250ms"}}"#, 1_770_000_000 + second)),
            Some(250),
        ),
        (log("", |second| format!(r#"{{"ts":{}.25,"status":200,"duration":3}}"#, 1_770_000_000 + second)), None),
        (log("time,path,status\n", |second| format!("{},/a,200", iso(second))), None),
        (log("path;time\n", |second| format!("/a;{}", iso(second))), None),
        (log("timestamp\n", iso), None),
        (log("time,duration_ms\n", |second| format!("{},250", iso(second))), Some(250)),
        (log("time;url;latency\n", |second| format!("05/04/2026 9:00:{second:02} AM;/a;250 ms")), Some(250)),
        (log("app,func,end_timestamp,duration\n", |second| format!("a,f,{}.75,0.25", 40_000 + second)), Some(250)),
        (log("TIMESTAMP,ContextTokens\n", |second| format!("2023-11-16 18:17:{second:02}.9799600,4808")), None),
        (log("timeStamp,elapsed,responseCode\n", |second| format!("17758412{second:02}481,250,200")), Some(250)),
        (log("elapsed,responseCode,timeStamp\n", |second| format!("250,200,17758412{second:02}481")), Some(250)),
    ] {
        let mut packed = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        packed.write_all(text.as_bytes()).unwrap();
        let wide =
            format!("\u{feff}{}", text.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [packed.finish().unwrap(), wide, text.replace('\n', "\r").into(), text.clone().into()] {
            assert_eq!(totals(bytes, &Options::default()), (100.0, 30, duration), "{text}");
        }
    }
    let notes = parse(log(starting, combined), &Options::default()).unwrap().notes;
    assert!(notes[1].ends_with("found 1, the first at line 1."), "{notes:?}");
}

#[test]
fn a_request_arrives_its_duration_before_its_end() {
    let text = "app,func,end_timestamp,duration\na,f,10.5,10\na,f,3,1\nb,g,20,1\n";
    assert_eq!(parse(text, &of_service("a")).unwrap().values, [&[1.0, 0.0, 1.0], &[0.0; 8][..]].concat());
    assert_eq!(error(text, &of_service("c")), "f: no service `c`; the trace has `a`, `b`");
    assert_eq!(totals("time,path\n23:59:59,/\n00:00:01,/\n23:59:58,/\n", &Options::default()), (3.0, 4, None));
}

#[test]
fn a_service_is_selected_by_host_in_each_json_log_or_that_is_an_error() {
    let hosts = ["wiki.example", "git.example", "Wiki.Example:8443", "[::1]:80"];
    for fields in [
        r#""request":{"remote_ip":"192.0.2.7","host":"HOST","headers":{"Accept":["*/*"]}},"status":200"#,
        r#""request":"GET / HTTP/1.1","http_host":"HOST""#,
        r#""DownstreamStatus":200,"RequestHost":"HOST""#,
    ] {
        let line = |host| format!("{{\"ts\":1770000000.5,{}}}\n", fields.replace("HOST", host));
        let text = "{\"ts\":1770000000.5,\"status\":400}\n".to_owned() + &hosts.map(line).concat();
        let selected = ["wiki.example", "wiki.example:8443", "[::1]"].map(|host| totals(&text, &of_service(host)).0);
        assert_eq!(selected, [2.0, 1.0, 1.0], "{fields}");
        assert!(error(&text, &of_service("wiki")).ends_with("the trace has `[::1]`, `git.example`, `wiki.example`"));
    }
    for text in ["::1 - - [10/Oct/2026:13:55:36 +0000] \"GET / HTTP/1.1\" 200 5\n", "time,rps\n0,5\n60,7\n"] {
        assert!(error(text, &of_service("wiki")).contains("cannot select the service `wiki`"), "{text}");
        assert!(parse(text, &Options { service_is_used: true, ..of_service("wiki") }).is_ok());
    }
    assert_eq!(error("", &of_service("wiki")), error("", &Options::default()));
}

#[test]
fn the_unit_of_durations_is_never_guessed() {
    let text = "time,path,duration\n0,/,250\n1,/,750\n";
    assert!(error(text, &Options::default()).contains("--duration-unit"));
    assert_eq!(totals(text, &Options { duration_unit: Some(1e-3), ..Options::default() }), (2.0, 2, Some(500)));
    let grouped = "time;path;duration_ms\n0;/;1.250\n1;/;750,0\n";
    assert_eq!(totals(grouped, &Options::default()), (2.0, 2, Some(1000)));
    assert!(error(grouped.replace(",0", ""), &Options::default()).contains("load.decimal"));
    assert_eq!(totals(text, &Options { has_duration: true, ..Options::default() }), (2.0, 2, None));
}

#[test]
fn azures_minutes_are_added_up_over_the_chosen_functions() {
    let text = "HashOwner,HashApp,HashFunction,Trigger,7,8\no,a,f,http,60,0\no,a,g,timer,1,1\no,b,h,http,0,120\n";
    assert_eq!(totals(text, &Options::default()), (182.0, 120, None));
    assert_eq!(
        totals(format!("Day 1\n{}Total,,,,61,121\n,,,,,\n", text.replace('\n', ",\n")), &Options::default()).0,
        182.0
    );
    let hashed = text.replace(",b,", &format!(",{},", "0123456789abcdef".repeat(4)));
    assert_eq!(totals(&hashed, &of_service("0123456789ab")).0, 120.0);
    assert!(error(&hashed, &of_service("0123")).ends_with("the trace has `0123456789ab`, `a`"));
    assert_eq!(["a", "h", "timer"].map(|name| totals(text, &of_service(name)).0), [62.0, 120.0, 2.0]);
}

#[test]
fn prometheus_series_are_added_up() {
    let response = |series: &[(&str, &str)]| {
        let series = Vec::from_iter(
            series.iter().map(|(labels, values)| format!(r#"{{"metric":{{{labels}}},"values":[{values}]}}"#)),
        );
        format!(r#"{{"status":"success","data":{{"resultType":"matrix","result":[{}]}}}}"#, series.join(","))
    };
    let counters = response(&[
        (r#""__name__":"http_requests_total","app":"a""#, r#"[0,"10"],[60,"70"],[180,"190"]"#),
        (r#""__name__":"http_requests_total","app":"b""#, r#"[120,"0"],[180,"5"]"#),
    ]);
    assert_eq!(totals(&counters, &Options::default()), (185.0, 180, None));
    assert_eq!(totals(&counters, &of_service("b")).0, 5.0);
    let rates = response(&[("", r#"[0,"1"],[60,"NaN"],[120,"2"],[300,"1"]"#)]);
    assert_eq!(totals(&rates, &with_unit(Unit::Rps)), (240.0, 360, None));
    for (text, expected) in [
        (rates, "--unit"),
        (response(&[(r#""le":"1""#, "")]), "`le`"),
        (response(&[]), "no series"),
        (counters.replacen("http_", "grpc_", 1), "several metrics"),
        (counters.replace("values", "value"), "instant query"),
        (counters[..100].to_owned(), "not the result"),
    ] {
        assert!(error(&text, &Options::default()).contains(expected), "{text}");
    }
}

#[test]
fn a_damaged_log_is_refused_with_its_line() {
    let mut packed = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(log("time,path\n", |second| format!("{second},/")).as_bytes()).unwrap();
    let packed = packed.finish().unwrap();
    let long = format!("{{\"time\":1770000000,\"status\":1}}\n{}", "x".repeat(2 << 20));
    for (bytes, expected) in [
        (&packed[..packed.len() - 20], "f: cannot read it to the end"),
        (b"time,path\n0,/\n1,\"/\n2,/\n3,/\n", "f:3: a quote is not closed"),
        (b"time,path\n0,/\nsoon,/\n", "f:3: `soon` is not a time"),
        (b"time,path\n0,/\n9999999,/\n", "f:3: with this row the requests span 116 days"),
        (b"{\"message\":\"started\"}\n", "f:1: no line is a request"),
        (b"HashOwner,HashApp,HashFunction,Trigger,1,2\no,a,f,http,1\n", "f:2: fewer fields"),
        (b"HashOwner,HashApp,HashFunction,Average\no,a,f,1\n", "f:1: expected a table of invocations"),
        (long.as_bytes(), "f:2: the line is longer than 1 MiB"),
    ] {
        let error = error(bytes, &Options::default());
        assert!(error.starts_with(expected), "{expected}: {error}");
    }
}

#[test]
fn a_series_with_too_many_rows_is_refused_before_it_is_parsed() {
    let of_prometheus = format!(r#"{{"result": [{{"values": [{}[1, "1"]]}}]}}"#, r#"[1, "1"],"#.repeat(5_000_000));
    for text in ["1\n".repeat(5_000_001), "1\r".repeat(5_000_001), of_prometheus] {
        assert!(error(text, &with_unit(Unit::Requests)).contains("more than 5000000 rows"));
    }
}
