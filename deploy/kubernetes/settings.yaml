# Non-secret settings that all processes share.
apiVersion: v1
kind: ConfigMap
metadata:
  name: celeriac
data:
  CELERY_APP: ./tasks.ts
  # SIGTERM stops a worker immediately, except that running tasks get 60 seconds to finish. After that, tasks that
  # acknowledge late are requeued. The worker's terminationGracePeriodSeconds must be longer.
  # Tasks are acknowledged early by default, so A ROLLOUT OR SCALE-DOWN FAILS those that still run after the 60 seconds.
  # Give long tasks `acksLate`, or raise both times above your longest task.
  REMAP_SIGTERM: SIGQUIT
  CELERY_WORKER_SOFT_SHUTDOWN_TIMEOUT: '60'
