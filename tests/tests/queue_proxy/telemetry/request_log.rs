//! Client text in a JSON request log.

use super::support::{CONFIG, app};
use serde_json::{Value, json};
use tests::support::*;

const INJECTION: &str = r#"x", "severity": "ERROR"#;

async fn line(template: &str, header: &str, value: &str) -> Value {
    let config = json!({ "enableRequestLog": true, "requestLogTemplate": template });
    let program = SidecarProcess::start(app().await, &[(CONFIG, &config.to_string())]);
    get(program.main, "/", &format!("{header}: {value}\r\n")).await;
    serde_json::from_str(&program.logged(r#"{"a":"#).await).unwrap()
}

#[tokio::test]
async fn a_trace_id_is_hexadecimal_or_empty() {
    let template = r#"{"a": "{{.TraceID}}", "b": "{{index .Request.Header "X-B3-Traceid"}}"}"#;
    let empty = json!({ "a": "", "b": "[]" });
    assert_eq!(line(template, "x-b3-traceid", INJECTION).await, empty);
    assert_eq!(line(template, "traceparent", &format!("00-{INJECTION}-1-01")).await, empty);
    let id = "463ac35c9f6413ad";
    assert_eq!(line(template, "x-b3-traceid", id).await, json!({ "a": id, "b": format!("[{id}]") }));
}

#[tokio::test]
async fn client_text_is_escaped_exactly_once() {
    let template =
        r#"{"a": "{{.Request.UserAgent}}", "b": "{{js .Request.UserAgent}}", "c": {{printf "%q" .Request.UserAgent}}}"#;
    for text in [INJECTION, "ends in \\", "a\tb"] {
        assert_eq!(line(template, "user-agent", text).await, json!({ "a": text, "b": text, "c": text }));
    }
}
