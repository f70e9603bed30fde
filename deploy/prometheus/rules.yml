# Alerts for celeriac. rules.test.yml shows when each one fires: promtool test rules rules.test.yml
groups:
  - name: celery
    rules:
      - alert: CeleryNoWorker
        expr: absent(celery_worker_consuming == 1)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No worker is consuming tasks
          description: All workers are stopped or cannot reach Redis. A worker's /readyz reports the cause.

      - alert: CeleryWorkerDown
        # `job` is the job_name in prometheus.yml.
        expr: up{job="celery"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Worker {{ $labels.instance }} is unreachable

      - alert: CeleryQueueBacklog
        # Workers export celery_*. The manager exports celeriac_*, also for a queue whose last worker has gone.
        expr: max by (queue) (celery_queue_length or celeriac_queue_length) > 1000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Queue {{ $labels.queue }} has {{ $value }} waiting tasks

      - alert: CeleryBacklogGrows
        expr: |
          max by (queue) (celery_queue_length or celeriac_queue_length) > 1000
          and max by (queue) (deriv(celery_queue_length[15m]) or deriv(celeriac_queue_length[15m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Queue {{ $labels.queue }} is growing, {{ $value }} tasks are waiting
          description: Tasks arrive faster than workers finish them. Add workers, or check for a task that has become slow.

      - alert: CeleryOldestMessage
        expr: max by (queue) (celery_queue_oldest_message_age_seconds) > 600
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A task in queue {{ $labels.queue }} has waited for {{ $value | humanizeDuration }}

      - alert: CeleryTasksFail
        # The failure ratio of each task. The minimum count prevents an alert for a single failure of a rare task.
        expr: |
          sum by (task_name) (rate(celery_tasks_total{status="FAILURE"}[10m]))
            / sum by (task_name) (rate(celery_tasks_total{status=~"SUCCESS|FAILURE"}[10m])) > 0.1
          and sum by (task_name) (increase(celery_tasks_total{status="FAILURE"}[10m])) > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of {{ $labels.task_name }} runs fail'

      - alert: CeleryTaskFailureRate
        # Failures per second, over all tasks and workers. `status` is a Celery state, so it is FAILURE and never "failed".
        expr: sum(rate(celery_task_total{status="FAILURE"}[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | printf "%.1f" }} tasks fail per second'

      - alert: CeleryLeaseLost
        expr: increase(celery_lease_losses_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Worker {{ $labels.instance }} lost its lease, and other workers recovered its tasks
          description: It was stalled or disconnected from Redis for longer than its lease. Late-acknowledged tasks may have run twice.

      - alert: CeleryRedisMayEvict
        expr: max(celery_broker_may_evict) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Redis may evict tasks or results when its memory is full
          description: Set maxmemory-policy to noeviction.

      - alert: CeleryCondition
        # The incidents of the console's overview, each with its own severity. The manager has applied the thresholds.
        expr: max by (kind, severity, subject) (celeriac_condition{severity=~"critical|warning"})
        for: 1m
        annotations:
          summary: '{{ $labels.kind }}{{ with $labels.subject }}: {{ . }}{{ end }}'
          description: The console's overview has the details and the next step.

      - alert: CeleryManagerDown
        expr: max(up{job="celeriac-manager"}) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: No manager reports metrics, so conditions and queues without workers raise no alert
          description: The manager is stopped, cannot reach Redis, or rejects the key in prometheus.yml.
