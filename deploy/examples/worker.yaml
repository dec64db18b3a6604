# Runs one pod of the Deployment mailer for every 20 entries in a Redis list, up to five.
# The Secret redis has the key `password`; see the chart value triggers.credentials.
apiVersion: zeroscale.dev/v1alpha1
kind: ScaledService
metadata: {name: mailer}
spec:
  scaleTargetRef: {name: mailer}
  scaling: {maxScale: 5}
  pollingInterval: 5
  cooldownPeriod: 60
  fallback: {failureThreshold: 3, replicas: 2}
  triggers:
    - type: redis
      metadata: {address: "redis.default.svc:6379", listName: mail, listLength: "20"}
      authenticationRef: {name: redis}
