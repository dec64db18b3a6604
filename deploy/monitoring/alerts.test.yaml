# promtool test rules deploy/monitoring/alerts.test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: clients' mistakes, a pause and a short burst of errors fire nothing
    interval: 1m
    input_series:
      - &leader {series: zeroscale_autoscaler_leader, values: 1x60}
      - {series: zeroscale_activator_stats_connected, values: 2x60}
      - {series: 'zeroscale_activator_refusals_total{reason="no_route"}', values: 0+50x60}
      - {series: 'zeroscale_activator_refusals_total{reason="unauthorized"}', values: 0+50x60}
      - {series: 'zeroscale_activator_refusals_total{reason="rate_limited"}', values: 0+50x60}
      - {series: 'zeroscale_activator_refusals_total{reason="client_gone"}', values: 0+5x60}
      - {series: 'zeroscale_activator_refusals_total{reason="paused"}', values: 0+50x60}
      - {series: 'zeroscale_service_responses_total{revision="a/web",class="2xx"}', values: 0+100x60}
      - {series: 'zeroscale_service_responses_total{revision="a/web",class="4xx"}', values: 0+900x60}
      - {series: 'zeroscale_service_responses_total{revision="a/web",class="5xx"}', values: 0x20 500x40}
      - {series: 'zeroscale_service_abandoned_total{revision="a/web"}', values: 0+5x60}
      - {series: 'zeroscale_service_responses_total{revision="a/paused",class="5xx"}', values: 0+50x60}
      - {series: 'zeroscale_service_refusals_total{revision="a/paused",reason="paused"}', values: 0+50x60}
      - {series: 'zeroscale_autoscaler_desired_pods{revision="a/paused"}', values: 1x60}
      - {series: 'zeroscale_autoscaler_wanted_pods{revision="a/paused"}', values: 0x60}
    promql_expr_test:
      - expr: &fired count by (alertname, revision) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 1h
        exp_samples: []

  - name: the activators and the leader vanish
    interval: 1m
    input_series:
      - {series: zeroscale_autoscaler_leader, values: 1x5 0x55}
      - {series: zeroscale_activator_stats_connected, values: 2x5 stale}
    promql_expr_test:
      - expr: *fired
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="ZeroscaleNoActivators"}', value: 1}
          - {labels: '{alertname="ZeroscaleNoLeader"}', value: 1}

  - name: a service that is seldom called fails to start, and only its own alert fires
    interval: 1m
    input_series:
      - *leader
      - {series: 'zeroscale_activator_refusals_total{reason="start_failed"}', values: 0x4 1x19 2x19 3x15}
      - {series: 'zeroscale_service_refusals_total{revision="a/web",reason="start_failed"}', values: _x5 1x19 2x19 3x15}
      - {series: 'zeroscale_service_start_failing{revision="a/web"}', values: _x5 1x55}
      - {series: 'zeroscale_service_start_failing{revision="a/other"}', values: 0x30 1 0x29}
    promql_expr_test:
      - expr: *fired
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="ZeroscaleStartsFailing",revision="a/web"}', value: 1}

  - name: failures that no service counts
    interval: 1m
    input_series:
      - *leader
      - {series: 'zeroscale_activator_refusals_total{reason="connect_failed"}', values: 0+5x60}
      - {series: 'zeroscale_service_refusals_total{revision="a/web",reason="connect_failed"}', values: 7x60}
    promql_expr_test:
      - expr: *fired
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="ZeroscaleRequestsRejected"}', value: 1}

  - name: a rare failed start, where the series of the services are not scraped
    interval: 1m
    input_series:
      - *leader
      - {series: 'zeroscale_activator_refusals_total{reason="start_failed"}', values: 0x19 1x19 2x20}
    promql_expr_test:
      - expr: *fired
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="ZeroscaleRequestsRejected"}', value: 1}

  - name: a service's failures, rare or many, neither hide a plain backend's nor count as such
    interval: 1m
    input_series:
      - *leader
      - {series: 'zeroscale_activator_refusals_total{reason="connect_failed"}', values: 0+600x19 12001+600x19 24002+600x20}
      - {series: 'zeroscale_service_refusals_total{revision="a/web",reason="connect_failed"}', values: 0x19 1x19 2x20}
      - {series: 'zeroscale_activator_refusals_total{reason="reset_before_answer"}', values: 0+9001x60}
      - {series: 'zeroscale_service_refusals_total{revision="a/web",reason="reset_before_answer"}', values: 0+9000x60}
      - {series: 'zeroscale_activator_refusals_total{reason="wait_timeout"}', values: 0x10 10+10x50}
      - {series: 'zeroscale_service_refusals_total{revision="a/web",reason="wait_timeout"}', values: _x11 7+7x50}
      - {series: 'zeroscale_service_refusals_total{revision="a/other",reason="wait_timeout"}', values: _x11 3+3x50}
    promql_expr_test:
      - expr: count by (reason) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 1h
        exp_samples:
          - {labels: '{reason="connect_failed"}', value: 1}
          - {labels: '{reason="reset_before_answer"}', value: 1}

  - name: an alert outlasts a change of its reason, new activators and new autoscalers, and ends with the outage
    interval: 1m
    input_series:
      - {series: 'zeroscale_autoscaler_leader{pod="old"}', values: 1x29 stale}
      - {series: 'zeroscale_autoscaler_leader{pod="new"}', values: _x31 1x30}
      - {series: 'zeroscale_service_start_failing{revision="a/web"}', values: 0x4 1x4 stale 0x50}
      - {series: 'zeroscale_kubernetes_service_failing{pod="old",revision="a/web",reason="Unschedulable"}', values: 1x9 stale}
      - {series: 'zeroscale_kubernetes_service_failing{pod="old",revision="a/web",reason="LastStartFailed"}', values: _x10 1x19 stale}
      - {series: 'zeroscale_kubernetes_service_failing{pod="new",revision="a/web",reason="LastStartFailed"}', values: _x31 1x18 stale}
      - {series: 'zeroscale_kubernetes_service_refused{pod="old",revision="a/gone",reason="TargetNotFound"}', values: 1x29 stale}
      - {series: 'zeroscale_kubernetes_service_refused{pod="new",revision="a/gone",reason="TargetNotFound"}', values: _x31 1x18 stale}
      - {series: 'zeroscale_kubernetes_service_refused{pod="old",revision="a/new",reason="ServiceNotFound"}', values: _x29 1 stale}
      - {series: 'zeroscale_kubernetes_service_failing{pod="new",revision="a/new",reason="Unschedulable"}', values: _x40 1 1 stale}
    promql_expr_test:
      # Both fire from minute 2 to minute 49.
      - expr: sum by (alertname, revision) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="ZeroscaleStartsFailing",revision="a/web"}', value: 48}
          - {labels: '{alertname="ZeroscaleServiceRefused",revision="a/gone"}', value: 48}

  - name: each failure of a running service names that service
    interval: 1m
    input_series:
      - *leader
      - {series: 'zeroscale_service_responses_total{revision="a/errors",class="2xx"}', values: 0+90x60}
      - {series: 'zeroscale_service_responses_total{revision="a/errors",class="5xx"}', values: 0+10x60}
      - {series: 'zeroscale_service_responses_total{revision="a/hung",class="5xx"}', values: 0x60}
      - {series: 'zeroscale_service_abandoned_total{revision="a/hung"}', values: 0+10x60}
      - {series: 'zeroscale_service_ejected_pods{revision="a/pod"}', values: 1x9 0 1x50}
      - {series: 'zeroscale_autoscaler_desired_pods{revision="a/full"}', values: 9x60}
      - {series: 'zeroscale_autoscaler_wanted_pods{revision="a/full"}', values: 3x60}
      - {series: 'zeroscale_autoscaler_desired_pods{revision="a/queue"}', values: 0x60}
      - {series: 'zeroscale_autoscaler_signal_desired_pods{revision="a/queue",signal="jobs"}', values: 9x60}
      - {series: 'zeroscale_autoscaler_wanted_pods{revision="a/queue"}', values: 3x60}
      - {series: 'zeroscale_autoscaler_signal_failing{revision="a/trigger",signal="jobs"}', values: 1x60}
      - {series: 'zeroscale_autoscaler_wanted_pods{revision="a/pending"}', values: 1x60}
      - {series: 'zeroscale_autoscaler_ready_pods{revision="a/pending"}', values: 0x60}
    promql_expr_test:
      - expr: *fired
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="ZeroscaleServerErrors",revision="a/errors"}', value: 1}
          - {labels: '{alertname="ZeroscaleRequestsAbandoned",revision="a/hung"}', value: 1}
          - {labels: '{alertname="ZeroscalePodEjected",revision="a/pod"}', value: 1}
          - {labels: '{alertname="ZeroscaleAtMaxScale",revision="a/full"}', value: 1}
          - {labels: '{alertname="ZeroscaleAtMaxScale",revision="a/queue"}', value: 1}
          - {labels: '{alertname="ZeroscaleTriggerFailing",revision="a/trigger"}', value: 1}
          - {labels: '{alertname="ZeroscalePodsNotStarting",revision="a/pending"}', value: 1}
