# Scales the workers by queue length, with KEDA. Use it instead of hpa.yaml, never both.
# `max`, not `sum`: for the duration of a lease, two workers may report the same queue.
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: worker
spec:
  scaleTargetRef: { name: worker }
  # Never 0: the workers themselves report the queue's length.
  minReplicaCount: 2
  maxReplicaCount: 20
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        # A stopping worker requeues its messages, so frequent scale-downs are costly.
        scaleDown: { stabilizationWindowSeconds: 300 }
  triggers:
    - type: prometheus
      metadata:
        serverAddress: http://prometheus.monitoring:9090
        # More workers do not help tasks that wait for a limit. Tasks that wait for their turn (`fairBy`) count as limited
        # too, so for a queue that has only those, remove the subtraction.
        query: max(celery_queue_length{queue="celery"} - celery_queue_limited{queue="celery"})
        # Queued messages per worker: about as many as one worker finishes in ten seconds.
        threshold: '1000'
        # The metrics are missing while the workers cannot reach Redis, or Prometheus cannot reach them. By default KEDA
        # would take that for an empty queue, and scale down.
        ignoreNullValues: 'false'
