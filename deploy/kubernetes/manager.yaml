# The console, the HTTP API for jobs, and the metrics that see a queue without workers.
# Open the console with `kubectl -n shop port-forward service/manager 8000:80`, at http://localhost:8000/.
# Its metrics need a key, which no annotation can give. Copy the job celeriac-manager from ../prometheus/prometheus.yml,
# with the target manager.shop.svc:80.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: manager
  labels: { app: manager }
spec:
  replicas: 2
  selector: { matchLabels: { app: manager } }
  template:
    metadata:
      labels: { app: manager, redis: client }
    spec:
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: manager
          image: shop
          args: [celeriac, manager, --host, 0.0.0.0, --port, '8000']
          envFrom:
            - configMapRef: { name: celeriac }
            - secretRef: { name: celeriac }
            - secretRef: { name: manager }
          ports:
            - { name: http, containerPort: 8000 }
          livenessProbe:
            # The console's page has no rate limit, and needs no Redis.
            httpGet: { path: /, port: http }
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /api/v1/health-check/redis, port: http }
            timeoutSeconds: 5
          resources:
            requests: { cpu: 100m, memory: 192Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
---
apiVersion: v1
kind: Service
metadata:
  name: manager
spec:
  selector: { app: manager }
  ports:
    - { name: http, port: 80, targetPort: http }
