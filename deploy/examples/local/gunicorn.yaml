# A WSGI app such as Django or Flask: `app` in app.py, next to this file.
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: site
  annotations:
    zeroscale.dev/sleep-after: 10m
spec:
  template:
    spec:
      # As many as gunicorn has threads, so that further requests start another pod.
      containerConcurrency: 8
      containers:
      # gunicorn opens its port before a worker has imported the app, unless it preloads.
      - command: [gunicorn, --preload, --threads=8, "--bind=127.0.0.1:$(PORT)", "app:app"]
