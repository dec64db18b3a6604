# llama.cpp's server, for an OpenAI client at http://127.0.0.1:8081/v1. See docs/tasks/model.md.
apps:
  model:
    command: llama-server --model model.gguf --port $PORT
    port: 8081
    readiness-path: /health  # fails while the model loads
    sleep-after: 15m
    start-timeout: 10m
    wait-limit: 10m
    progress-timeout: 10m
    static-responses:
    - path: /v1/models
      content-type: application/json
      body: '{"object": "list", "data": [{"id": "model", "object": "model"}]}'
