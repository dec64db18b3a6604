groups:
  - name: zeroscale
    rules:
      - alert: ZeroscaleNoLeader
        expr: absent(zeroscale_autoscaler_leader == 1)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No autoscaler holds the Lease, so services at zero do not wake.
          runbook: docs/alerts.md#zeroscalenoleader
      # It stays silent where Prometheus has never scraped an activator.
      - alert: ZeroscaleNoActivators
        expr: >-
          absent(zeroscale_activator_stats_connected)
          and on () count(count_over_time(zeroscale_activator_stats_connected[1w]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No activator runs, so services at zero and the ingress are down.
          runbook: docs/alerts.md#zeroscalenoactivators
      - alert: ZeroscaleActivatorDisconnected
        expr: zeroscale_activator_stats_connected == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Activator {{ $labels.instance }} reaches no autoscaler."
          runbook: docs/alerts.md#zeroscaleactivatordisconnected
      - alert: ZeroscaleReplicaSilent
        expr: max(zeroscale_kubernetes_silent_replicas) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: An activator or autoscaler is out of service. Its pod's condition zeroscale.dev/InService says why.
          runbook: docs/alerts.md#zeroscalereplicasilent
      # Failures that a service's own series count are subtracted, and left to the rules for services.
      # Where those series are not scraped, even a rare failed start counts here.
      - alert: ZeroscaleRequestsRejected
        expr: >-
          sum by (reason) (
            increase(zeroscale_activator_refusals_total{reason!~"address_denied|auth_denied|body_timeout|body_too_large|client_gone|internal_port|malformed|no_route|paused|rate_limited|too_many_connections|unauthorized|wake_limited"}[5m])
            or -increase(zeroscale_service_refusals_total[5m])
          ) > 0.5
          or sum by (reason) (increase(zeroscale_activator_refusals_total{reason=~"start_failed|start_timeout"}[30m])) > 0
          unless on () zeroscale_service_start_failing
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Activators reject requests with reason {{ $labels.reason }}."
          runbook: docs/alerts.md#zeroscalerequestsrejected
      - alert: ZeroscaleApiErrors
        expr: >-
          sum(rate(zeroscale_kubernetes_watch_errors_total[5m]))
          + sum(rate(zeroscale_kubernetes_reconcile_errors_total[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Calls to the API server keep failing, so scaling and endpoints may be stale.
          runbook: docs/alerts.md#zeroscaleapierrors
      - alert: ZeroscaleObjectsSkipped
        expr: sum by (kind) (increase(zeroscale_kubernetes_undecodable_objects_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "A {{ $labels.kind }} does not decode, so its changes are ignored. The log names it."
          runbook: docs/alerts.md#zeroscaleobjectsskipped
      - alert: ZeroscaleTokensRejected
        expr: sum by (reason) (rate(zeroscale_auth_rejections_total[5m])) > 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Stats or announcements are rejected: {{ $labels.reason }}."
          runbook: docs/alerts.md#zeroscaletokensrejected
  - name: zeroscale-services
    rules:
      # The second term of these two rules bridges the time in which new autoscalers have not been scraped yet.
      - alert: ZeroscaleServiceRefused
        expr: >-
          max by (revision) (
            zeroscale_kubernetes_service_refused
            or (max_over_time(zeroscale_kubernetes_service_refused[2m]) unless on () zeroscale_autoscaler_leader == 1)
          )
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The ScaledService {{ $labels.revision }} is refused. Its condition Ready says why."
          runbook: docs/alerts.md#zeroscaleservicerefused
      # The third term is for Knative and for one machine, which have no ScaledServices.
      - alert: ZeroscaleStartsFailing
        expr: >-
          max by (revision) (
            zeroscale_kubernetes_service_failing
            or (max_over_time(zeroscale_kubernetes_service_failing[2m]) unless on () zeroscale_autoscaler_leader == 1)
            or zeroscale_service_start_failing == 1
          )
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.revision }} has failed to start. Run: zeroscale why --kube {{ $labels.revision }}"
          runbook: docs/alerts.md#zeroscalestartsfailing
      - alert: ZeroscalePodsNotStarting
        expr: max by (revision) (zeroscale_autoscaler_wanted_pods - zeroscale_autoscaler_ready_pods) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.revision }} lacks ready pods. Run: zeroscale why --kube {{ $labels.revision }}"
          runbook: docs/alerts.md#zeroscalepodsnotstarting
      - alert: ZeroscaleServerErrors
        expr: >-
          sum by (revision) (increase(zeroscale_service_responses_total{class="5xx"}[5m]))
          / sum by (revision) (increase(zeroscale_service_responses_total[5m])) > 0.05
          and sum by (revision) (increase(zeroscale_service_responses_total{class="5xx"}[5m])) >= 3
          unless sum by (revision) (rate(zeroscale_service_refusals_total{reason="paused"}[5m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the responses of {{ $labels.revision }} are 5xx."
          runbook: docs/alerts.md#zeroscaleservererrors
      - alert: ZeroscaleRequestsAbandoned
        expr: >-
          sum by (revision) (increase(zeroscale_service_abandoned_total[5m]))
          > sum by (revision) (increase(zeroscale_service_responses_total[5m])) + 10
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Most clients of {{ $labels.revision }} give up before it responds."
          runbook: docs/alerts.md#zeroscalerequestsabandoned
      - alert: ZeroscalePodEjected
        expr: max by (revision) (max_over_time(zeroscale_service_ejected_pods[2m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A pod of {{ $labels.revision }} keeps failing. Run: zeroscale status --kube {{ $labels.revision }}"
          runbook: docs/alerts.md#zeroscalepodejected
      - alert: ZeroscaleAtMaxScale
        expr: >-
          max by (revision) (zeroscale_autoscaler_desired_pods or zeroscale_autoscaler_signal_desired_pods)
          > max by (revision) (zeroscale_autoscaler_wanted_pods > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.revision }} needs {{ $value }} pods, which its maxScale does not allow."
          runbook: docs/alerts.md#zeroscaleatmaxscale
      - alert: ZeroscaleTriggerFailing
        expr: max by (revision, signal) (zeroscale_autoscaler_signal_failing) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The signal {{ $labels.signal }} of {{ $labels.revision }} cannot be read."
          runbook: docs/alerts.md#zeroscaletriggerfailing
