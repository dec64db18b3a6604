apiVersion: v2
name: zeroscale
description: Scales HTTP and gRPC workloads to zero and back without losing requests.
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.30.0-0"
