apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  selector:
    matchLabels: &labels
      app: web
  template:
    metadata:
      labels: *labels
    spec:
      containers:
        - name: app
          image: web:1
          args: ["on", "0755", "1e3", "null", "a: b # c", "two\nlines\n"]
          ports:
            - name: http
              containerPort: 3000
          readinessProbe:
            httpGet: {path: /ready, port: http}
            periodSeconds: 5
          resources:
            limits: {cpu: 0.5}
      volumes:
        - name: config
          configMap: {name: web, defaultMode: 0644}
---
apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  ports:
    - {port: 80, targetPort: http, appProtocol: kubernetes.io/h2c}
---
apiVersion: zeroscale.dev/v1alpha1
kind: ScaledService
metadata:
  name: web
spec:
  scaleTargetRef: {name: web}
  service: {name: web}
  containerConcurrency: 4
  scaling: {maxScale: 5}
  timeouts:
    total: 90s
