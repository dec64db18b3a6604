# The HPA ignores usage within 10 % of its target. Four pods at 54 % stay four; at 60 % a fifth starts.
# Try: --events --sweep hpa.tolerance=0,0.1,0.25
name: Small changes are tolerated
duration: 151s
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
  steps: {0s: 1000m, 1s: 1080m, 61s: 1200m}
