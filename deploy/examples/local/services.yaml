# Two services that need only Python. Run `zeroscale up services.yaml`, then
# `curl files.localhost:8080` or `curl front.localhost:8080`.
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: files
spec:
  template:
    spec:
      containers:
      - command: [python3, -m, http.server, --bind, 127.0.0.1, $(PORT)]
---
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: front
  annotations:
    zeroscale.dev/sleep-after: 10s
spec:
  template:
    spec:
      containerConcurrency: 1
      containers:
      - command: [python3, -c]
        args:
        - |
          import os, urllib.request, wsgiref.simple_server as server

          def app(request, respond):
              listing = urllib.request.urlopen(os.environ["ZEROSCALE_URL_FILES"]).read()
              respond("200 OK", [("Content-Type", "text/plain")])
              return [f"{os.environ['GREETING']}: files sent {len(listing)} bytes\n".encode()]

          server.make_server("127.0.0.1", int(os.environ["PORT"]), app).serve_forever()
        env:
        - {name: GREETING, value: Hello from $(K_REVISION)}
