# A Redis that stays up, a worker that runs while there are jobs, and an app that adds one for each request.
# It needs Python and redis-server. Run `zeroscale up queue.yaml`, then `curl orders.localhost:8080`.
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: redis
  annotations:
    zeroscale.dev/worker: "true"
spec:
  template:
    spec:
      containers:
      - command: [redis-server, --bind, 127.0.0.1, --port, "6379", --save, ""]
---
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: mailer
  annotations:
    zeroscale.dev/worker: "true"
    zeroscale.dev/triggers: |
      pollingInterval: 1
      cooldownPeriod: 10
      triggers:
      - type: redis
        name: jobs
        metadata: {address: "127.0.0.1:6379", listName: jobs, listLength: "20"}
spec:
  template:
    spec:
      containers:
      - command: [redis-cli, -r, "-1", -i, "0.5", blpop, jobs, "0"]
---
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: orders
spec:
  template:
    spec:
      containers:
      - command: [python3, -c]
        args:
        - |
          import os, subprocess, wsgiref.simple_server as server

          def app(request, respond):
              waiting = subprocess.check_output(["redis-cli", "rpush", "jobs", "order"])
              respond("200 OK", [("Content-Type", "text/plain")])
              return [b"jobs waiting: " + waiting]

          server.make_server("127.0.0.1", int(os.environ["PORT"]), app).serve_forever()
