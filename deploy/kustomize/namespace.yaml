apiVersion: v1
kind: Namespace
metadata:
  name: zeroscale-system
  labels: {pod-security.kubernetes.io/enforce: restricted}
