# A server that opens its port at once and then takes minutes to load a model.
# GET /health must fail until it has, as llama.cpp's server does.
apiVersion: serving.knative.dev/v1
kind: Service
metadata:
  name: model
  annotations:
    zeroscale.dev/sleep-after: 1h
    zeroscale.dev/waiting-page: '{"title": "Loading the model"}'
spec:
  template:
    metadata:
      annotations:
        # Only one copy fits in memory.
        autoscaling.knative.dev/max-scale: "1"
        # Run it with --wait-limit 10m, so that requests wait as long.
        serving.knative.dev/progress-deadline: 10m
    spec:
      # The server queues generations itself. A containerConcurrency would make GET /v1/models wait for them too.
      responseStartTimeoutSeconds: 600
      containers:
      - command: [llama-server, --model, model.gguf, --parallel, "1", --port, $(PORT)]
        readinessProbe:
          httpGet: {path: /health}
          periodSeconds: 10
