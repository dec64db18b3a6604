//! An adoption opens no door, and cuts off no caller.

use crate::support::*;

/// nginx with this `http` block, and only a TCP probe.
fn nginx(name: &str, servers: &str) -> App {
    let paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path /tmp;"));
    let http = format!("{} access_log off; {servers}", paths.concat());
    let config = format!("daemon off; pid /tmp/pid; events {{}} http {{ {http} }}");
    let script = r#"echo "$CONFIG" >/tmp/conf; echo "$PEM" >/tmp/pem; exec nginx -e stderr -c /tmp/conf"#;
    let pem = sh("openssl req -x509 -newkey ed25519 -nodes -subj /CN=app -keyout - 2>/dev/null");
    App::new(name).container(json!({
        "command": ["busybox", "sh", "-c", script],
        "env": [{"name": "CONFIG", "value": config}, {"name": "PEM", "value": pem}],
        "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 1},
    }))
}

#[test]
fn an_app_takes_a_caller_for_a_local_one_only_if_that_is_chosen() {
    let ns = Namespace::new("address");
    let site = |listen: &str| format!("server {{ listen {listen}; return 200 '$remote_addr $server_addr'; }}");
    let with_private_site = format!("{} server {{ listen 127.0.0.1:8080; return 200 private; }}", site("8080"));
    let address = |name, choice| nginx(name, &site("8080")).scaled(json!({"appAddress": choice}));
    let only_on_loopback = App::new("local").container(json!({"env": [{"name": "BIND", "value": "127.0.0.1"}]}));
    let pod_ip = json!({"name": "BIND", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}});
    let only_on_pod = App::new("own").container(json!({"env": [pod_ip]}));
    let apps = [
        (nginx("all", &with_private_site), "POD 127.0.0.6"),
        (address("pod", "pod"), "POD POD"),
        (address("loopback", "loopback"), "127.0.0.1 127.0.0.1"),
        (only_on_loopback, r#""peer":"POD""#),
        (only_on_pod, r#""peer":"POD""#),
    ];
    ns.apply(&apps.iter().map(|(app, _)| app.yaml()).collect::<String>());
    for (app, seen) in &apps {
        let app = name(&app.scaled);
        ns.until_routed(app);
        // A login gets connections of its own.
        let call = |flags| ns.exec(&format!("curl -sSf -m 120 {flags} {app}"));
        let responses = ["", "-H 'Authorization: NTLM x'"].map(call);
        let pod = ns.until_pods(app, 1).remove(0);
        assert!(has_sidecar(&pod), "{app}");
        let seen = seen.replace("POD", text(&pod["status"]["podIP"]));
        responses.iter().for_each(|response| assert_contains(response, &seen));
    }
}

#[test]
fn a_running_app_is_asked_whether_it_speaks_clear_http() {
    let ns = Namespace::new("asked");
    let tls = "server { listen 8080 ssl; ssl_certificate /tmp/pem; ssl_certificate_key /tmp/pem; return 200 ok; }";
    let secure = ns.start_plain(nginx("secure", tls));
    ns.apply(&secure.scaled.to_string());
    assert_contains(&ns.until_reason("secure", "Ready", "InvalidPort"), "has responded in TLS");
    assert_eq!(ns.exec("curl -sSk -m 20 https://secure:80"), "ok");
    for (name, listen) in [("one", "8080"), ("two", "8080 http2")] {
        let app = ns.start_plain(nginx(name, &format!("server {{ listen {listen}; return 444; }}")));
        ns.apply(&app.scaled.to_string());
        ns.until_reason(name, "Ready", "Managed");
    }
}

#[test]
fn a_second_service_keeps_the_app_awake_until_its_requests_are_counted() {
    let ns = Namespace::new("second");
    ns.apply(&App::new("public").service(json!({"selector": {"app": "web"}})).service.to_string());
    ns.deploy(&App::new("web"));
    let line = "`additionalPorts: [{service: public, port: 80}]`";
    assert_contains(&ns.until_reason("web", "Compatible", "OtherService"), line);
    let pod = ns.until_pods("web", 1).remove(0);
    // The same app without it shows that the idle time has passed.
    ns.deploy(&App::new("twin"));
    ns.curl("twin");
    ns.until_pods("twin", 0);
    assert_eq!(ns.curl("public")["pod"], name(&pod));
    ns.patch("scaledservices/web", json!({"spec": {"additionalPorts": [{"service": "public", "port": 80}]}}));
    ns.until_pods("web", 0);
    assert_eq!(ns.curl("public")["port"], 8080);
}

#[test]
fn a_service_that_also_selects_other_pods_is_refused_until_that_is_acknowledged() {
    let ns = Namespace::new("shared");
    let in_tier = |name| App::new(name).workload(json!({"template": {"metadata": {"labels": {"tier": "front"}}}}));
    ns.start_plain(in_tier("canary"));
    let app = ns.start_plain(in_tier("web").service(json!({"selector": {"app": null, "tier": "front"}})));
    ns.apply_refused(&app.scaled.to_string(), "web", "SharedService");
    ns.patch("scaledservices/web", json!({"spec": {"acknowledge": ["shared-service"]}}));
    ns.until_reason("web", "Ready", "Managed");
}

#[test]
fn guards_that_nothing_enforces_close_the_service_on_both_paths() {
    let ns = Namespace::new("guards");
    ns.deploy_two_pods();
    for object in ["scaledservices/web", "services/web"] {
        ns.switch_to("direct");
        let annotate =
            |value: Value| ns.patch(object, json!({"metadata": {"annotations": {"zeroscale.dev/guards": value}}}));
        annotate("allow: 192.0.2.1".into());
        ns.until_reason("web", "Compatible", "RouteClosed");
        let reasons =
            || ns.exec("curl -s -m 20 -H Connection:close -o /dev/null -w %header{x-zeroscale-reason}, web/?[1-8]");
        until("no response of the app", || reasons().matches("route_closed").count() == 8);
        annotate(Value::Null);
        until("the app", || ns.try_exec("curl -sf -m 20 web", b"").is_ok());
    }
}

#[test]
fn a_pod_that_cannot_send_stats_never_takes_the_direct_path() {
    let ns = Namespace::new("unheard");
    let awake = |name| App::new(name).scaled(json!({"scaling": {"minScale": 1, "targetBurstCapacity": 0}}));
    let own_dns = json!({"dnsPolicy": "None", "dnsConfig": {"nameservers": ["127.0.0.9"]}});
    ns.deploy(&awake("web").workload(json!({"template": {"spec": own_dns}})));
    ns.deploy(&awake("twin"));
    until("the silence to be reported", || {
        let scaled = ns.get("scaledservices/web");
        assert_ne!(scaled["status"]["path"], "direct");
        condition(&scaled, "Active")["reason"] == "StatsMissing"
    });
    until("the twin's direct path", || ns.status("twin")["path"] == "direct");
}
