# An ASGI app such as FastAPI: `app` in main.py, next to this file.
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: api
  annotations:
    zeroscale.dev/sleep-after: 10m
    # A monitor's checks neither wake it nor keep it awake.
    zeroscale.dev/static-responses: '[{"path": "/healthz", "status": 204}]'
spec:
  template:
    metadata:
      annotations:
        autoscaling.knative.dev/target: "50"
        autoscaling.knative.dev/max-scale: "4"
    spec:
      containers:
      # uvicorn opens its port after the app's startup, so it needs no probe.
      - command: [uvicorn, --port=$(PORT), "main:app"]
        env:
        - {name: PYTHONUNBUFFERED, value: "1"}
