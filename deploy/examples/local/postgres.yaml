# An app and its Postgres, which wake and sleep together. It needs Python and Postgres, which does not run as root.
# Run `zeroscale up --sleep-after 10s postgres.yaml`, then `curl visits.localhost:8080`.
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: db
  annotations:
    zeroscale.dev/worker: "true"
spec:
  template:
    spec:
      terminationGracePeriodSeconds: 60
      containers:
      - command: [sh, -c]
        args:
        - |
          # Debian keeps these programs out of PATH.
          for programs in /usr/lib/postgresql/*/bin; do PATH=$programs:$PATH; done
          [ -d postgres-data ] || initdb postgres-data
          exec postgres -D postgres-data -h '' -k "$PWD/postgres-data"
        readinessProbe:
          exec:
            command: [sh, -c, 'pg_isready -h "$PWD/postgres-data" -d postgres']
---
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: visits
  annotations:
    zeroscale.dev/needs: "[{name: db, ready: true}]"
spec:
  template:
    spec:
      containers:
      - command: [python3, -c]
        args:
        - |
          import os, subprocess, wsgiref.simple_server as server

          def query(text):
              folder = os.path.abspath("postgres-data")
              return subprocess.check_output(["psql", "-qAt", "-h", folder, "-c", text, "postgres"])

          def app(request, respond):
              respond("200 OK", [("Content-Type", "text/plain")])
              return [b"visits: " + query("insert into visits default values; select count(*) from visits")]

          query("create table if not exists visits ()")
          server.make_server("127.0.0.1", int(os.environ["PORT"]), app).serve_forever()
