# Eight pods become three after 315 s, or after 300 s with any `behavior` block.
# Try: --events --set duration=20m --set nodes.min=1, which also removes a node.
name: A lasting drop
duration: 401s
policy: hpa
metric: cpu
target: 50%
min-scale: 2
max-scale: 10
initial-pods: 8
cpu-request: 500m
pod-start: 10s
nodes: {cpu: 2, min: 2, max: 4, boot: 60s}
load:
  unit: cpu
  steps: {0s: 2000m, 1s: 600m}
