# The sample app of docs/tutorials/kubernetes.md. Nothing here is specific to Zeroscale.
apiVersion: apps/v1
kind: Deployment
metadata: {name: hello}
spec:
  replicas: 0
  selector:
    matchLabels: {app: hello}
  template:
    metadata:
      labels: {app: hello}
    spec:
      # The app has no handler for SIGTERM, so as PID 1 it would ignore that signal.
      shareProcessNamespace: true
      containers:
      - name: app
        image: localhost/hello:1
        env:
        - {name: HOST, value: 0.0.0.0}
        ports:
        - {name: http, containerPort: 8080}
---
apiVersion: v1
kind: Service
metadata: {name: hello}
spec:
  selector: {app: hello}
  ports:
  - {port: 80, targetPort: http}
---
# A pod from which to call the Service. The image also has curl.
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - {name: client, image: "localhost/hello:1"}
