# The load drops for one minute. No pod is removed, because the stabilisation window is five minutes.
# Try: --events --sweep hpa.downscale-stabilization=30s,5m
name: A short dip
duration: 181s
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
  steps: {0s: 2000m, 1s: 1200m, 61s: 2000m}
