apiVersion: v1
items:
- apiVersion: serving.knative.dev/v1
  kind: Service
  metadata:
    annotations:
      kubectl.kubernetes.io/last-applied-configuration: |
        {"apiVersion":"serving.knative.dev/v1","kind":"Service","metadata":{"name":"web"}}
      serving.knative.dev/creator: kubernetes-admin
      serving.knative.dev/lastModifier: kubernetes-admin
    creationTimestamp: "2026-05-04T09:30:00Z"
    generation: 3
    managedFields:
    - apiVersion: serving.knative.dev/v1
      fieldsType: FieldsV1
      fieldsV1:
        f:spec:
          .: {}
          f:template:
            f:metadata:
              f:annotations:
                f:autoscaling.knative.dev/max-scale: {}
      manager: kubectl-client-side-apply
      operation: Update
    name: web
    namespace: shop
    resourceVersion: "48213"
    uid: 0c6f6f0e-51b4-4a7e-9a43-0d2f6f5d3c11
  spec:
    template:
      metadata:
        annotations:
          autoscaling.knative.dev/max-scale: "3"
          zeroscale.dev/local-command: '["./app", "1.10"]'
        creationTimestamp: null
      spec:
        containerConcurrency: 0
        containers:
        - args:
          - "007"
          - "on"
          image: registry.example/web:1
          name: user-container
          ports:
          - containerPort: 8080
            protocol: TCP
          readinessProbe:
            successThreshold: 1
            tcpSocket:
              port: 0
          resources: {}
        enableServiceLinks: false
        timeoutSeconds: 300
    traffic:
    - latestRevision: false
      percent: 100
      revisionName: web-00003
  status:
    address:
      url: http://web.shop.svc.cluster.local
    conditions:
    - lastTransitionTime: "2026-05-04T09:30:12Z"
      status: "True"
      type: Ready
    latestCreatedRevisionName: web-00003
    latestReadyRevisionName: web-00003
    observedGeneration: 3
    url: http://web.shop.example.com
kind: List
metadata:
  resourceVersion: ""
