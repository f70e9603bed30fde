# Sends the periodic tasks. One replica is enough: its state is in Redis, so a replacement continues where it stopped.
# If two run, briefly or on purpose, one sends and the other waits for the lock.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: beat
  labels: { app: beat }
spec:
  replicas: 1
  selector: { matchLabels: { app: beat } }
  strategy: { type: Recreate }
  template:
    metadata:
      labels: { app: beat, redis: client }
    spec:
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: beat
          image: shop
          args: [celeriac, beat, -l, info, -S, redbeat.RedBeatScheduler]
          envFrom:
            - configMapRef: { name: celeriac }
            - secretRef: { name: celeriac }
          resources:
            requests: { cpu: 50m, memory: 128Mi }
            limits: { memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
