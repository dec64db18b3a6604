# One day of a small shop, which is nearly idle at night. The data is made up.
# Try: --sweep policy=zeroscale,knative,hpa,fixed --html report.html
#      --sweep min-scale=0,1 --sweep window=60s,5m
name: A day of a shop
container-concurrency: 10
max-scale: 12
pod-start: 4s
request-duration: 250ms
cpu-request: 500m
nodes: {cpu: 2, min: 1, max: 3}
load:
  trace: shop.csv
