groups:
  - name: zeroscale
    rules:
      - alert: ZeroscaleNoLeader
        expr: absent(zeroscale_autoscaler_leader == 1)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No autoscaler holds the Lease, so services at zero do not wake.
          description: >-
            Check that the autoscalers run and reach the API server, and read their log. See
            docs/kubernetes/troubleshoot.md.
          runbook: docs/reference/alerts.md#zeroscalenoleader
      # It stays silent where Prometheus has never scraped an activator.
      - alert: ZeroscaleNoActivators
        expr: >-
          absent(zeroscale_activator_stats_connected)
          and on () count(count_over_time(zeroscale_activator_stats_connected[1w]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No activator runs, so services at zero and the ingress are down.
          description: >-
            Prometheus scrapes no activator, although it did in the past week. Check
            `kubectl -n zeroscale-system get pods`. If activators run, check the chart value `networkPolicy.monitoring`.
          runbook: docs/reference/alerts.md#zeroscalenoactivators
      - alert: ZeroscaleActivatorDisconnected
        expr: zeroscale_activator_stats_connected == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Activator {{ $labels.instance }} reaches no autoscaler."
          description: >-
            Requests that this activator holds wake nothing. Read its log, and check the NetworkPolicies for the
            autoscalers' port 8081.
          runbook: docs/reference/alerts.md#zeroscaleactivatordisconnected
      - alert: ZeroscaleReplicaSilent
        expr: max(zeroscale_kubernetes_silent_replicas) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: An activator or autoscaler is out of service. Its pod's condition zeroscale.dev/InService says why.
          description: >-
            The leader keeps a replica out of service, as it does after the loss of a node. Read the condition with
            `kubectl -n zeroscale-system describe pods`. See docs/kubernetes/failures.md.
          runbook: docs/reference/alerts.md#zeroscalereplicasilent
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
          description: >-
            Requests fail that belong to no scaled service, as for an Ingress whose plain backend is down. If the series
            of the services are not scraped, any failed start fires this alert too. The ingress's access log has the
            hosts. Look the reason up in docs/reasons/README.md.
          runbook: docs/reference/alerts.md#zeroscalerequestsrejected
      - alert: ZeroscaleApiErrors
        expr: >-
          sum(rate(zeroscale_kubernetes_watch_errors_total[5m]))
          + sum(rate(zeroscale_kubernetes_reconcile_errors_total[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Calls to the API server keep failing, so scaling and endpoints may be stale.
          description: >-
            The log has the errors. After an upgrade, check that the chart's roles were applied together with the
            images.
          runbook: docs/reference/alerts.md#zeroscaleapierrors
      - alert: ZeroscaleObjectsSkipped
        expr: sum by (kind) (increase(zeroscale_kubernetes_undecodable_objects_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "A {{ $labels.kind }} does not decode, so its changes are ignored. The log names it."
          description: >-
            Find the object in the log of the activators or the autoscalers, and correct or delete it.
          runbook: docs/reference/alerts.md#zeroscaleobjectsskipped
      - alert: ZeroscaleTokensRejected
        expr: sum by (reason) (rate(zeroscale_auth_rejections_total[5m])) > 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Stats or announcements are rejected: {{ $labels.reason }}."
          description: >-
            With the reason `unavailable`, the API server does not review tokens. With `expired`, check the nodes'
            clocks. Otherwise, look for a pod that sends to Zeroscale's ports without being a sidecar. See
            docs/kubernetes/security.md.
          runbook: docs/reference/alerts.md#zeroscaletokensrejected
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
          description: >-
            Its spec is invalid, or its workload or its Service was deleted, for example. After an invalid edit, the
            service may still respond. Read the condition with `kubectl describe scaledservice`, and look its reason up
            in docs/reference/conditions.md.
          runbook: docs/reference/alerts.md#zeroscaleservicerefused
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
          description: >-
            The service's pods fail to start, find no node, or are unreachable. `kubectl describe scaledservice` names
            the cause, also after the start has been given up. A slow app fires the alert only after `timeouts.start`,
            but a wait of more than 2 minutes for a new node fires it. The alert lasts until a pod is ready, so after
            the fix, send a request or run `zeroscale wake --kube`.
          runbook: docs/reference/alerts.md#zeroscalestartsfailing
      - alert: ZeroscalePodsNotStarting
        expr: max by (revision) (zeroscale_autoscaler_wanted_pods - zeroscale_autoscaler_ready_pods) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.revision }} lacks ready pods. Run: zeroscale why --kube {{ $labels.revision }}"
          description: >-
            Fewer pods are ready than desired. Look for pending pods, a full quota or a failing readiness probe, with
            `kubectl describe scaledservice`.
          runbook: docs/reference/alerts.md#zeroscalepodsnotstarting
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
          description: >-
            More than 5 % of the responses are 5xx, and the service is not paused. In
            `zeroscale status --kube NAMESPACE/NAME`, the line `failed` lists Zeroscale's own errors by reason code. The
            others are the app's, so read its log.
          runbook: docs/reference/alerts.md#zeroscaleservererrors
      - alert: ZeroscaleRequestsAbandoned
        expr: >-
          sum by (revision) (increase(zeroscale_service_abandoned_total[5m]))
          > sum by (revision) (increase(zeroscale_service_responses_total[5m])) + 10
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Most clients of {{ $labels.revision }} give up before it responds."
          description: >-
            The app hangs, is overloaded, or starts more slowly than its clients wait. Compare the lines `latency` and
            `cold starts` of `zeroscale status --kube NAMESPACE/NAME` with the clients' timeout. See
            docs/concepts/overload.md.
          runbook: docs/reference/alerts.md#zeroscalerequestsabandoned
      - alert: ZeroscalePodEjected
        expr: max by (revision) (max_over_time(zeroscale_service_ejected_pods[2m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A pod of {{ $labels.revision }} keeps failing. Run: zeroscale status --kube {{ $labels.revision }}"
          description: >-
            The activators keep ejecting one pod while the others serve. `status` names the pod. Read its log, and
            delete it.
          runbook: docs/reference/alerts.md#zeroscalepodejected
      - alert: ZeroscaleAtMaxScale
        expr: >-
          max by (revision) (zeroscale_autoscaler_desired_pods or zeroscale_autoscaler_signal_desired_pods)
          > max by (revision) (zeroscale_autoscaler_wanted_pods > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.revision }} needs {{ $value }} pods, which its maxScale does not allow."
          description: >-
            The load or a trigger asks for more pods than `scaling.maxScale` allows. Raise that limit, or check the
            target. See docs/tasks/tuning.md.
          runbook: docs/reference/alerts.md#zeroscaleatmaxscale
      - alert: ZeroscaleTriggerFailing
        expr: max by (revision, signal) (zeroscale_autoscaler_signal_failing) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The signal {{ $labels.signal }} of {{ $labels.revision }} cannot be read."
          description: >-
            A trigger or a resource metric is unreadable, so the service may not wake or scale. The ScaledService's
            condition `SignalsHealthy` has the error. See docs/reference/triggers.md.
          runbook: docs/reference/alerts.md#zeroscaletriggerfailing
