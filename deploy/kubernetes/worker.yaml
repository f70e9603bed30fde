# One worker for each set of queues: copy this file, with other names and -Q, for tasks that are slow or heavy.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
  labels: { app: worker }
spec:
  # No `replicas`: hpa.yaml or scaling.yaml sets the number. Without them, add it here.
  selector: { matchLabels: { app: worker } }
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  template:
    metadata:
      labels: { app: worker, redis: client }
      annotations:
        prometheus.io/scrape: 'true'
        prometheus.io/port: '8080'
    spec:
      terminationGracePeriodSeconds: 90
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: worker
          image: shop
          args: [celeriac, worker, -l, info, -E, -Q, celery, --health-port, '8080', --metrics-port, '8080']
          envFrom:
            - configMapRef: { name: celeriac }
            - secretRef: { name: celeriac }
          ports:
            - { name: probes, containerPort: 8080 }
          startupProbe:
            httpGet: { path: /livez, port: probes }
            periodSeconds: 1
            failureThreshold: 60
          # Fails if the event loop is stuck, but not during a Redis outage, which a restart cannot fix.
          livenessProbe:
            httpGet: { path: /livez, port: probes }
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: probes }
            periodSeconds: 5
          resources:
            # The async pool uses one core. With -P prefork, allow one core per process.
            requests: { cpu: 250m, memory: 256Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
---
# At most one worker is unavailable while nodes are drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: worker
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: worker } }
