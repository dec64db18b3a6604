# The same swap for the Knative Operator. Merge these fields into your KnativeServing.
apiVersion: operator.knative.dev/v1beta1
kind: KnativeServing
metadata:
  name: knative-serving
  namespace: knative-serving
spec:
  registry:
    override:
      activator/activator: localhost/zeroscale/activator:0.8.0
      autoscaler/autoscaler: localhost/zeroscale/autoscaler:0.8.0
  config:
    deployment:
      queue-sidecar-image: localhost/zeroscale/queue-proxy:0.8.0
      # Turns on announced readiness. Keep any audiences that you list already.
      queue-sidecar-token-audiences: zeroscale.dev
