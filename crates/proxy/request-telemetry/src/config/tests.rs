use super::*;
use std::collections::HashMap;

fn parse(text: &str, variables: &[(&str, &str)]) -> Result<Config, Vec<String>> {
    let all: HashMap<&str, &str> = variables.iter().copied().collect();
    Config::parse(Component::Sidecar, text, |name| all.get(name).map(|value| (*value).to_owned()))
}

fn good(text: &str, variables: &[(&str, &str)]) -> Config {
    parse(text, variables).unwrap()
}

#[test]
fn absent_empty_and_stock_configs_switch_all_off() {
    let stock = r#"{"tracing":{"protocol":"none"},"metrics":{"protocol":"none"},"runtime":{"profiling":"disabled",
        "exportInterval":15000000000},"requestMetrics":{"protocol":"none"},"requestLogTemplate":"{{.TraceID}}"}"#;
    for text in ["", "{}", "null", stock] {
        assert_eq!(good(text, &[]), Config::default(), "{text}");
    }
}

#[test]
fn bad_json_and_unknown_protocols_are_errors_that_name_the_field() {
    assert!(parse("{", &[]).unwrap_err()[0].starts_with("OBSERVABILITY_CONFIG: is not JSON"));
    let text = r#"{"requestMetrics":{"protocol":"opencensus","exportInterval":"1s"},"tracing":{"protocol":"zipkin"},
        "enableRequestLog":"yes"}"#;
    let errors = parse(text, &[]).unwrap_err();
    for field in ["requestMetrics.protocol", "requestMetrics.exportInterval", "tracing.protocol", "enableRequestLog"] {
        let head = format!("OBSERVABILITY_CONFIG: {field}:");
        assert!(errors.iter().any(|error| error.starts_with(&head)), "{field} in {errors:?}");
    }
    assert_eq!(errors.len(), 4);
}

#[test]
fn prometheus_uses_the_configured_address_and_variables_win() {
    let at = |text: &str, variables: &[(&str, &str)]| match good(text, variables).metrics {
        Metrics::Prometheus(listener) => (listener.host, listener.port),
        other => panic!("{other:?}"),
    };
    let plain = r#"{"requestMetrics":{"protocol":"prometheus"}}"#;
    assert_eq!(at(plain, &[]), (String::new(), 9091));
    let custom = r#"{"requestMetrics":{"protocol":"prometheus","endpoint":"127.0.0.1:9999"}}"#;
    assert_eq!(at(custom, &[]), ("127.0.0.1".to_owned(), 9999));
    let variables = [("METRICS_PROMETHEUS_HOST", "::1"), ("METRICS_PROMETHEUS_PORT", "1")];
    assert_eq!(at(custom, &variables), ("::1".to_owned(), 1));
    let lone = parse(plain, &[("METRICS_PROMETHEUS_TLS_CERT", "c")]).unwrap_err();
    assert!(lone[0].starts_with("METRICS_PROMETHEUS_TLS_KEY"));
}

#[test]
fn collectors_are_found_by_the_nearest_variable() {
    let url = |variables: &[(&str, &str)]| {
        let text = r#"{"requestMetrics":{"protocol":"http/protobuf","endpoint":"http://c:4318/x","exportInterval":5000000000}}"#;
        match good(text, variables).metrics {
            Metrics::Otlp { export, every } => (export.endpoint.authority() + &export.endpoint.path, every.as_secs()),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(url(&[]), ("c:4318/x".to_owned(), 5));
    let base = ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://base:1/p/");
    assert_eq!(url(&[base]).0, "base:1/p/v1/metrics");
    assert_eq!(url(&[base, ("OTEL_EXPORTER_OTLP_METRICS_ENDPOINT", "http://m:2")]).0, "m:2/");
    assert_eq!(url(&[("OTEL_METRIC_EXPORT_INTERVAL", "2000")]).1, 2);
    let headers = good(
        r#"{"tracing":{"protocol":"grpc"}}"#,
        &[("OTEL_EXPORTER_OTLP_HEADERS", "api-key=a%20b, x=y"), ("OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "50")],
    );
    let Tracing::Otlp(export) = headers.tracing else { panic!() };
    assert_eq!(export.headers, [("api-key".into(), "a b".into()), ("x".into(), "y".into())]);
    assert_eq!((export.endpoint.port, export.timeout.as_millis()), (4317, 50));
}

#[test]
fn sampling_follows_protocol_rate_and_variables() {
    let sampler = |rate: &str, variables: &[(&str, &str)]| {
        good(&format!(r#"{{"tracing":{{"protocol":"http/protobuf","samplingRate":{rate}}}}}"#), variables).sampler
    };
    assert_eq!(sampler("0", &[]), Sampler::Never);
    assert_eq!(sampler("-1", &[]), Sampler::Never);
    assert_eq!(sampler("1.5", &[]), Sampler::Always);
    assert_eq!(sampler("0.25", &[]), Sampler::rate(0.25));
    assert_eq!(sampler("0", &[("OTEL_TRACES_SAMPLER", "always_on")]), Sampler::Always);
    assert_eq!(good(r#"{"tracing":{"protocol":"stdout"}}"#, &[]).sampler, Sampler::Always);
    let odd = good(r#"{"tracing":{"protocol":"stdout"}}"#, &[("OTEL_TRACES_SAMPLER", "jaeger_remote")]);
    assert_eq!((odd.sampler, odd.notices.len()), (Sampler::Always, 1));
}

#[test]
fn the_request_log_is_off_without_a_template_or_the_switch() {
    let log = |text: &str| good(text, &[]).request_log;
    assert_eq!(log(r#"{"requestLogTemplate":"x"}"#), None);
    assert_eq!(log(r#"{"enableRequestLog":true,"requestLogTemplate":""}"#), None);
    let template = crate::request_log::DEFAULT_TEMPLATE.to_owned();
    assert_eq!(log(r#"{"enableRequestLog":true}"#), Some(RequestLog { template, probes: false }));
}

fn tracing(protocol: &str, endpoint: &str, variables: &[(&str, &str)]) -> Config {
    good(&format!(r#"{{"tracing":{{"protocol":"{protocol}","endpoint":"{endpoint}"}}}}"#), variables)
}

fn export(config: Config) -> Export {
    match config.tracing {
        Tracing::Otlp(export) => export,
        _ => panic!("{config:?}"),
    }
}

#[test]
fn an_endpoint_without_a_scheme_uses_tls() {
    let insecure = ("OTEL_EXPORTER_OTLP_INSECURE", "true");
    let variable = ("OTEL_EXPORTER_OTLP_ENDPOINT", "c:4317");
    for protocol in ["grpc", "http/protobuf"] {
        assert!(export(tracing(protocol, "c:4317", &[insecure])).endpoint.tls);
        assert!(export(tracing(protocol, "", &[variable])).endpoint.tls);
        assert_eq!(export(tracing(protocol, "", &[variable, insecure])).endpoint.tls, protocol != "grpc");
    }
}

#[test]
fn only_an_empty_path_gets_the_default() {
    for (url, path) in [("c:1", "/v1/traces"), ("http://c?a=b", "/v1/traces?a=b"), ("http://c/", "/"), ("c:1/x", "/x")]
    {
        assert_eq!(export(tracing("http/protobuf", url, &[])).endpoint.path, path, "{url}");
    }
}

#[test]
fn an_unusable_endpoint_turns_its_signal_off() {
    let config = tracing("grpc", "gopher://x", &[]);
    assert_eq!(config.tracing, Tracing::Off);
    assert!(config.notices[0].starts_with("OBSERVABILITY_CONFIG: tracing.endpoint:"), "{config:?}");
}

#[test]
fn invalid_and_unsupported_variables_are_ignored_with_a_notice() {
    let sampler = ("OTEL_TRACES_SAMPLER", "TraceIdRatio");
    for variable in [
        ("OTEL_EXPORTER_OTLP_TIMEOUT", "10s"),
        ("OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "-1"),
        ("OTEL_TRACES_SAMPLER_ARG", "endpoint=http://jaeger"),
        ("OTEL_TRACES_SAMPLER_ARG", "NaN"),
        ("OTEL_BSP_SCHEDULE_DELAY", "100"),
        ("OTEL_EXPORTER_OTLP_TRACES_COMPRESSION", "gzip"),
    ] {
        let mut config = tracing("grpc", "", &[sampler, variable]);
        assert!(config.notices.remove(0).starts_with(variable.0));
        assert_eq!(config, tracing("grpc", "", &[sampler]));
    }
}

#[test]
fn a_variable_for_an_export_that_is_off_gets_a_notice_with_the_missing_field() {
    for (name, field) in [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "tracing"),
        ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "tracing"),
        ("OTEL_EXPORTER_OTLP_METRICS_ENDPOINT", "requestMetrics"),
    ] {
        let variables = [(name, "http://c:4318")];
        for off in ["", r#"{"requestMetrics":{"protocol":"prometheus"}}"#] {
            let [notice] = &good(off, &variables).notices[..] else { panic!("{name} with {off}") };
            let (warning, advice) = notice.split_once(", as in ").unwrap();
            assert!(warning.starts_with(name) && advice.contains(field), "{notice}");
            assert_eq!(good(advice, &variables).notices, [""; 0]);
        }
    }
}

#[test]
fn a_timeout_of_zero_is_no_limit() {
    assert_eq!(export(tracing("grpc", "", &[("OTEL_EXPORTER_OTLP_TIMEOUT", "0")])).timeout, Duration::MAX);
}

fn under(rules: Rules, text: &str, variables: &[(&str, &str)]) -> Config {
    let mut env = Env::new(variables.iter().map(|(name, value)| (name.into(), value.into())));
    Config::read(Component::Sidecar, text, &mut env, Compat::Better, rules)
}

#[test]
fn the_standard_variables_turn_traces_on_or_draw_a_hint_that_does() {
    const ENDPOINT: &str = "OTEL_EXPORTER_OTLP_ENDPOINT";
    for (variables, protocol) in [
        (&[(ENDPOINT, "http://c:4318")][..], Protocol::Http),
        (&[(ENDPOINT, "http://c:4317")], Protocol::Grpc),
        (&[(ENDPOINT, "http://c:1"), ("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc")], Protocol::Grpc),
    ] {
        let own = under(Rules::Own, "", variables);
        assert_eq!((own.sampler, own.notices.len()), (Sampler::FollowAlways, 0));
        assert_eq!(export(own).protocol, protocol);
        for off in [("OTEL_SDK_DISABLED", "true"), ("OTEL_TRACES_EXPORTER", "none")] {
            assert_eq!(under(Rules::Own, "", &[variables, &[off]].concat()).tracing, Tracing::Off);
        }
        for rules in [Rules::Knative, Rules::BesideApps] {
            let off = under(rules, "", variables);
            assert_eq!(off.tracing, Tracing::Off);
            let (_, hint) = off.notices.last().unwrap().split_once(", as in ").unwrap();
            let on = under(rules, hint, variables);
            assert_ne!(on.sampler, Sampler::Never);
            assert_eq!(export(on).protocol, protocol);
        }
    }
    assert_eq!(tracing("grpc", "", &[]).sampler, Sampler::Never, "Knative omits a rate of 0");
}

#[test]
fn a_key_acts_or_draws_a_notice_outside_knative() {
    for (text, notice) in [
        (r#"{"requestMetric":{"protocol":"prometheus"}}"#, "did you mean requestMetrics?"),
        (r#"{"metrics":{"protocol":"prometheus"}}"#, "needs requestMetrics"),
        (r#"{"tracing":{"protocol":"grpc","samplingrat":1}}"#, "did you mean tracing.samplingRate?"),
        (r#"{"tracing":{"endpoint":"http://c"}}"#, "tracing.endpoint: has no effect"),
        (r#"{"requestLogTemplate":"x"}"#, "needs enableRequestLog"),
    ] {
        let notices = under(Rules::Own, text, &[]).notices;
        assert!(notices.len() == 1 && notices[0].contains(notice), "{text}: {notices:?}");
        assert_eq!(under(Rules::Knative, text, &[]).notices, [""; 0]);
    }
    let for_both = r#"{"metrics":{"protocol":"grpc"},"requestMetrics":{"Protocol":"prometheus"}}"#;
    assert_eq!(under(Rules::Own, for_both, &[]).notices, [""; 0]);
}

#[test]
fn an_interval_in_the_wrong_unit_does_not_flood_the_collector() {
    let config = good(r#"{"requestMetrics":{"protocol":"grpc","exportInterval":10000}}"#, &[]);
    assert!(matches!(config.metrics, Metrics::Otlp { every: EXPORT_EVERY, .. }));
    assert!(config.notices[0].contains("exportInterval"));
}
