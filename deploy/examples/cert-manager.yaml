# Serves the Service web at https://web.example.com, with a certificate that cert-manager issues and renews.
# Needs cert-manager and the chart value ingress.enabled. See docs/kubernetes/ingress.md#certificates-from-cert-manager.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: letsencrypt}
spec:
  acme:
    # Browsers do not trust the staging server's certificates. Change the URL once one has been issued.
    server: https://acme-staging-v02.api.letsencrypt.org/directory
    privateKeySecretRef: {name: letsencrypt-account}
    solvers:
      - http01:
          ingress:
            ingressClassName: zeroscale
            # The activators connect to the solver's pod, and need no node port.
            serviceType: ClusterIP
            ingressTemplate:
              metadata:
                # Keeps cert-manager from adding an annotation of ingress-nginx to the solver's Ingress.
                annotations: {whitelist-source-range: ""}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: web
  annotations:
    cert-manager.io/issuer: letsencrypt
spec:
  ingressClassName: zeroscale
  tls:
    - {hosts: [web.example.com], secretName: web-tls}
  rules:
    - host: web.example.com
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
