# Four pods at twice their target become eight at the next sync.
# Try: --events --sweep policy=hpa,zeroscale
name: The load doubles
duration: 121s
policy: hpa
metric: cpu
target: 50%
min-scale: 2
max-scale: 10
initial-pods: 4
cpu-request: 500m
pod-start: 10s
nodes: {cpu: 2, min: 2, max: 4, boot: 60s}
load:
  unit: cpu
  steps: {0s: 1000m, 1s: 2000m}
