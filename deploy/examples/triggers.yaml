# Triggers for a local queue consumer. docs/reference/triggers.md lists every key.
#
#   REDIS_PASSWORD=... zeroscale run --worker --triggers deploy/examples/triggers.yaml -- ./consumer
pollingInterval: 5
cooldownPeriod: 60
# Two pods while a trigger has failed more than three times in a row.
fallback: {failureThreshold: 3, replicas: 2}
triggers:
  # One pod for every 20 jobs in the list.
  - type: redis
    name: jobs
    metadata:
      address: 127.0.0.1:6379
      passwordFromEnv: REDIS_PASSWORD
      listName: jobs
      listLength: 20
  # One pod for every 50 orders per second.
  - type: prometheus
    name: orders
    metadata:
      serverAddress: http://127.0.0.1:9090
      query: sum(rate(orders_total[1m]))
      threshold: 50
  # At least three pods during the nightly import.
  - type: cron
    name: import
    metadata:
      timezone: Europe/Berlin
      start: 0 23 * * *
      end: 30 1 * * *
      desiredReplicas: 3
