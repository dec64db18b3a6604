# Keeps the Deployment web at half of its CPU request. A request wakes it from zero.
apiVersion: zeroscale.dev/v1alpha1
kind: ScaledService
metadata: {name: web}
spec:
  scaleTargetRef: {name: web}
  service: {name: web}
  scaling: {metric: cpu, target: 50, maxScale: 10}
