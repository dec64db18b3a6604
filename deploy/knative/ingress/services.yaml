# The activators serve KIngresses for as long as this Service exists. Keep both names.
apiVersion: v1
kind: Service
metadata:
  name: zeroscale-ingress
spec:
  type: LoadBalancer
  selector:
    app: activator
  ports:
    - {name: http, port: 80, targetPort: 8080}
    - {name: https, port: 443, targetPort: 8443}
---
apiVersion: v1
kind: Service
metadata:
  name: zeroscale-ingress-internal
spec:
  selector:
    app: activator
  ports:
    - {name: http, port: 80, targetPort: 8081}
    - {name: https, port: 443, targetPort: 8444}
