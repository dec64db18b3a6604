groups:
  - name: zeroscale
    rules:
      - alert: ZeroscaleNoLeader
        expr: absent(zeroscale_autoscaler_leader == 1)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No autoscaler holds the Lease, so services at zero do not wake.
      - alert: ZeroscaleActivatorDisconnected
        expr: zeroscale_activator_stats_connected == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Activator {{ $labels.instance }} reaches no autoscaler."
      - alert: ZeroscaleReplicaSilent
        expr: max(zeroscale_kubernetes_silent_replicas) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: An activator or autoscaler is out of service. Its pod's condition zeroscale.dev/InService says why.
      - alert: ZeroscaleRequestsRejected
        expr: sum by (reason) (rate(zeroscale_activator_refusals_total{reason!~"client_gone|malformed"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Activators reject requests with reason {{ $labels.reason }}."
      - alert: ZeroscalePodsNotStarting
        expr: max by (revision) (zeroscale_autoscaler_wanted_pods - zeroscale_autoscaler_ready_pods) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.revision }} lacks ready pods. Run: zeroscale why --kube {{ $labels.revision }}"
      - alert: ZeroscaleApiErrors
        expr: >-
          sum(rate(zeroscale_kubernetes_watch_errors_total[5m]))
          + sum(rate(zeroscale_kubernetes_reconcile_errors_total[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Calls to the API server keep failing, so scaling and endpoints may be stale.
      - alert: ZeroscaleObjectsSkipped
        expr: sum by (kind) (increase(zeroscale_kubernetes_undecodable_objects_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "A {{ $labels.kind }} does not decode, so its changes are ignored. The log names it."
      - alert: ZeroscaleTokensRejected
        expr: sum by (reason) (rate(zeroscale_auth_rejections_total[5m])) > 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Stats or announcements are rejected: {{ $labels.reason }}."
