# Scales the workers by CPU. It needs metrics-server; without it there are minReplicas workers. Tasks that mostly wait for
# I/O use little CPU, so scale those by queue length: use scaling.yaml instead of this file, never both.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: worker
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: worker }
  minReplicas: 2
  maxReplicas: 20
  metrics:
    - type: Resource
      resource:
        name: cpu
        # An absolute value, because the pool async can use one core whatever the pod requests.
        target: { type: AverageValue, averageValue: 600m }
  behavior:
    scaleDown: { stabilizationWindowSeconds: 300 }
