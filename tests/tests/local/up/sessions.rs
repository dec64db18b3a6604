//! Sessions in an app's memory.

use super::stateful::*;
use super::*;
use crate::support::until_logged;
use tests::support::wire::h1;

/// Returns the app's text, and the header line with which a browser would return the response's cookie.
async fn visit(instance: &Instance, cookie: &str) -> (String, String) {
    let request = format!("GET / HTTP/1.1\r\nhost: web.localhost\r\n{cookie}\r\n");
    let response = h1::fetch(instance.address, request.as_bytes()).await.unwrap();
    let cookies = response.head.fields.iter().filter(|(name, _)| name.eq_ignore_ascii_case("set-cookie"));
    let line = cookies.map(|(_, value)| format!("cookie: {}\r\n", value.split(';').next().unwrap())).collect();
    (String::from_utf8(response.body).unwrap(), line)
}

#[tokio::test]
async fn after_an_edit_a_session_keeps_its_old_pod_until_its_stream_ends() {
    let apps = |version: &str| {
        let keys = json!({"affinity": {"sticky": "yes"}, "max-scale": 3, "environment": {"VERSION": version}});
        json!({"web": entry(&app_command(), keys)})
    };
    let (file, instance) = up_with(apps("1")).await;
    let (old, cookie) = visit(&instance, "").await;
    let stream = begin(&instance, "/events", &cookie).await;
    file.save(json!({"apps": apps("2")}).to_string());
    until_version(&instance, "2").await;
    until_status_has(&instance, "terminating").await;
    assert_eq!(visit(&instance, &cookie).await, (old, String::new()));
    drop(stream);
    until_logged(&instance, "pod stopped").await;
    let (new, new_cookie) = visit(&instance, &cookie).await;
    assert!(new.ends_with(" 2") && !new_cookie.is_empty(), "{new}");
}

#[tokio::test]
async fn under_run_a_session_keeps_its_pod_when_load_adds_another() {
    let instance = Instance::start("--name web --sticky --max-scale 2", &app_command()).await.unwrap();
    let (first, cookie) = visit(&instance, "").await;
    let mut streams = Vec::new();
    for _ in 0..150 {
        streams.push(begin(&instance, "/events", "").await);
    }
    wait_for("a second pod serves", async || visit(&instance, "").await.0 != first).await.unwrap();
    assert_eq!(visit(&instance, &cookie).await.0, first);
}
