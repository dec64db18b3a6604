//! Compares each template in `golden.jsonl` with the output of Go's `text/template`.

use super::capture::{Captured, Entry};
use super::program::Template;
use crate::Arrival;
use crate::identity::Identity;
use crate::tests::{arrival, head};
use model::compat::Compat;
use serde_json::Value;

/// Templates that fail per request in Go, and at startup here.
const EARLIER: [&str; 6] =
    ["{{nil}}", "{{js.x}}", "{{.Request .Response}}", "{{printf}}", "{{with $x = 1}}{{end}}", "{{$ .}}"];

/// Templates that Go supports, but that are rejected at startup here.
const UNSUPPORTED: [&str; 3] = ["{{$}}x", "{{1i}}", "{{.Request.Method |}}"];

pub(super) fn who() -> Identity {
    let text = |text: &str| text.into();
    Identity {
        namespace: text("ns1"),
        service: text("svc1"),
        configuration: text("cfg1"),
        revision: text("rev1"),
        pod: text("pod-1"),
        pod_ip: text("10.0.0.7"),
    }
}

/// The request that the recordings were made with.
pub(super) fn captured(template: &Template, target: &str) -> Captured {
    let fields = [
        ("Host", "app.example.com"),
        ("X-A", "v"),
        ("X-M", "one"),
        ("X-M", "two"),
        ("Accept", "*/*"),
        ("User-Agent", "u\"a'<é\t"),
        ("Referer", "http://r/?a=b"),
        ("traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"),
    ];
    let peer = "1.2.3.4:5".parse().unwrap();
    Captured::of(&Arrival { peer, body_length: None, ..arrival(&head(target, &fields)) }, template.headers())
}

fn outcome(row: &Value) -> String {
    let template = row["template"].as_str().unwrap();
    let template = match Template::compile(template) {
        Ok(template) => template,
        Err(errors) => return format!("start: {errors:?}"),
    };
    let request = captured(&template, row["target"].as_str().unwrap());
    let who = who();
    let entry = Entry { request: &request, code: 200, size: 2, seconds: 0.00118, who: &who };
    let mut out = String::new();
    match template.run(&entry, Compat::Strict, &mut out) {
        Ok(()) => out,
        Err(_) => "run".to_owned(),
    }
}

#[test]
fn templates_do_what_they_do_in_go() {
    let mut wrong = Vec::new();
    for line in include_str!("golden.jsonl").lines() {
        let row: Value = serde_json::from_str(line).unwrap();
        let ours = outcome(&row);
        let template = row["template"].as_str().unwrap();
        let refused = ours.starts_with("start: ");
        let same = match (&row["text"], &row["run"]) {
            (Value::String(_), _) if UNSUPPORTED.contains(&template) => refused,
            (Value::String(text), _) => ours == *text,
            (_, Value::String(_)) if EARLIER.contains(&template) => refused,
            (_, Value::String(_)) => ours == "run",
            _ => refused,
        };
        if !same {
            wrong.push(format!("{line}\n    ours: {ours:?}"));
        }
    }
    assert!(wrong.is_empty(), "{} differ\n{}", wrong.len(), wrong.join("\n"));
}
