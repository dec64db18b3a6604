# Makes Zeroscale's activators serve KIngresses of class zeroscale.ingress.networking.knative.dev.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: knative-serving
resources:
  - rbac.yaml
  - services.yaml
