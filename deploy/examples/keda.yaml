# KEDA scales the Deployment web by Zeroscale's request counts. Needs the chart value keda.enabled.
apiVersion: zeroscale.dev/v1alpha1
kind: ScaledService
metadata: {name: web}
spec:
  scaleTargetRef: {name: web}
  service: {name: web}
  scaledBy: keda
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: web}
spec:
  scaleTargetRef: {name: web}
  maxReplicaCount: 10
  triggers:
    - type: external-push
      metadata: {scalerAddress: "zeroscale-keda.zeroscale-system.svc:9092", target: "10"}
