# Flower, in the image of flower.Dockerfile. Open it with `kubectl -n shop port-forward service/flower 5555:80`.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: flower
  labels: { app: flower }
spec:
  replicas: 1
  selector: { matchLabels: { app: flower } }
  strategy: { type: Recreate }
  template:
    metadata:
      labels: { app: flower, redis: client }
    spec:
      automountServiceAccountToken: false
      # A Service named flower would set FLOWER_PORT, which Flower would read as its own option.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: flower
          image: celeriac-flower
          # An empty login would turn authentication off.
          command: [sh, -c, ': "${FLOWER_BASIC_AUTH:?set it in secret.yaml}"; exec "$@"', sh]
          args: [celery, flower, --address=0.0.0.0, --port=5555]
          # Pass only the variables that Flower needs. The shared CELERY_APP names a module that Python cannot import.
          env:
            - name: CELERY_BROKER_URL
              valueFrom: { secretKeyRef: { name: celeriac, key: CELERY_BROKER_URL } }
            - name: CELERY_RESULT_BACKEND
              valueFrom: { secretKeyRef: { name: celeriac, key: CELERY_RESULT_BACKEND } }
            - name: FLOWER_BASIC_AUTH
              valueFrom: { secretKeyRef: { name: flower, key: FLOWER_BASIC_AUTH } }
          ports:
            - { name: http, containerPort: 5555 }
          livenessProbe:
            httpGet: { path: /healthcheck, port: http }
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /healthcheck, port: http }
          resources:
            requests: { cpu: 50m, memory: 128Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
---
apiVersion: v1
kind: Service
metadata:
  name: flower
spec:
  selector: { app: flower }
  ports:
    - { name: http, port: 80, targetPort: http }
