# The load needs twelve pods and max-scale allows ten, but two nodes hold only eight.
# Two pods are pending until the Cluster Autoscaler has added a node.
# Try: --events --sweep nodes.boot=30s,60s,2m
name: Pods wait for a node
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
  steps: {0s: 2000m, 1s: 3000m}
