# Knative Serving with Zeroscale's three images. Put the serving-core.yaml of your Knative
# release in this folder first. Each patch works without the others.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - serving-core.yaml
patches:
  - patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: activator, namespace: knative-serving}
      spec:
        template:
          spec:
            containers:
              - {name: activator, image: "localhost/zeroscale/activator:0.8.0"}
  - patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: autoscaler, namespace: knative-serving}
      spec:
        template:
          spec:
            containers:
              - {name: autoscaler, image: "localhost/zeroscale/autoscaler:0.8.0"}
  - patch: |-
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: config-deployment, namespace: knative-serving}
      data:
        queue-sidecar-image: localhost/zeroscale/queue-proxy:0.8.0
        # Turns on announced readiness. Keep any audiences that you list already.
        queue-sidecar-token-audiences: zeroscale.dev
