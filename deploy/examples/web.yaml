# Scales an existing Deployment and Service, both named web.
apiVersion: zeroscale.dev/v1alpha1
kind: ScaledService
metadata: {name: web}
spec:
  scaleTargetRef: {name: web}
  service: {name: web}
  containerConcurrency: 10
  scaling: {minScale: 0, maxScale: 5, window: 10s}
