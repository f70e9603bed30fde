# When each alert fires, and when it does not: promtool test rules rules.test.yml
rule_files: [rules.yml]
evaluation_interval: 1m
tests:
  - name: no worker is consuming
    interval: 1m
    input_series:
      - { series: 'celery_worker_consuming{instance="a"}', values: '1x5 0x10' }
      - { series: 'celery_worker_consuming{instance="b"}', values: '1x8 _x10' }
    alert_rule_test:
      # One worker is still consuming.
      - { eval_time: 8m, alertname: CeleryNoWorker, exp_alerts: [] }
      - eval_time: 17m
        alertname: CeleryNoWorker
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: No worker is consuming tasks
              description: All workers are stopped or cannot reach Redis. A worker's /readyz reports the cause.

  - name: a worker that is unreachable, one that restarts, and another job
    interval: 1m
    input_series:
      - { series: 'up{job="celery",instance="a"}', values: '1x2 0x10' }
      - { series: 'up{job="celery",instance="b"}', values: '1x6 0x2 1x3' }
      - { series: 'up{job="node",instance="c"}', values: '0x13' }
    alert_rule_test:
      - eval_time: 9m
        alertname: CeleryWorkerDown
        exp_alerts:
          - exp_labels: { severity: warning, job: celery, instance: a }
            exp_annotations:
              summary: Worker a is unreachable

  - name: a constant backlog that two workers report, and a short burst
    interval: 1m
    input_series:
      - { series: 'celery_queue_length{queue="mails",instance="a"}', values: '2000x15' }
      - { series: 'celery_queue_length{queue="mails",instance="b"}', values: '2000x15' }
      - { series: 'celery_queue_length{queue="images",instance="a"}', values: '0x8 5000x6' }
    alert_rule_test:
      - eval_time: 12m
        alertname: CeleryQueueBacklog
        exp_alerts:
          - exp_labels: { severity: warning, queue: mails }
            exp_annotations:
              summary: Queue mails has 2000 waiting tasks

  - name: failures that exceed the rate only over all workers
    interval: 1m
    input_series:
      - { series: 'celery_task_total{status="SUCCESS",instance="a"}', values: '0+600x30' }
      - { series: 'celery_task_total{status="FAILURE",instance="a"}', values: '0+4x30' }
      - { series: 'celery_task_total{status="FAILURE",instance="b"}', values: '0x14 0+5x15' }
      - { series: 'celery_task_total{status="FAILURE",instance="c"}', values: '0x14 0+3x15' }
    alert_rule_test:
      - { eval_time: 14m, alertname: CeleryTaskFailureRate, exp_alerts: [] }
      - eval_time: 28m
        alertname: CeleryTaskFailureRate
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: 0.2 tasks fail per second

  - name: a backlog that grows, and one that shrinks
    interval: 1m
    input_series:
      - { series: 'celery_queue_length{queue="mails",instance="a"}', values: '0+100x60' }
      - { series: 'celery_queue_length{queue="images",instance="a"}', values: '9000-100x60' }
    alert_rule_test:
      - { eval_time: 10m, alertname: CeleryBacklogGrows, exp_alerts: [] }
      - eval_time: 30m
        alertname: CeleryBacklogGrows
        exp_alerts:
          - exp_labels: { severity: warning, queue: mails }
            exp_annotations:
              summary: Queue mails is growing, 3000 tasks are waiting
              description: Tasks arrive faster than workers finish them. Add workers, or check for a task that has become slow.

  - name: a task with a long wait
    interval: 1m
    input_series:
      - { series: 'celery_queue_oldest_message_age_seconds{queue="mails"}', values: '0+60x20' }
    alert_rule_test:
      - { eval_time: 10m, alertname: CeleryOldestMessage, exp_alerts: [] }
      - eval_time: 15m
        alertname: CeleryOldestMessage
        exp_alerts:
          - exp_labels: { severity: warning, queue: mails }
            exp_annotations:
              summary: A task in queue mails has waited for 15m 0s

  - name: a task with 20% failures, and one that failed once
    interval: 1m
    input_series:
      - { series: 'celery_tasks_total{task_name="charge",status="SUCCESS"}', values: '0+8x30' }
      - { series: 'celery_tasks_total{task_name="charge",status="FAILURE"}', values: '0+2x30' }
      - { series: 'celery_tasks_total{task_name="report",status="FAILURE"}', values: '0x5 1x25' }
    alert_rule_test:
      - eval_time: 20m
        alertname: CeleryTasksFail
        exp_alerts:
          - exp_labels: { severity: warning, task_name: charge }
            exp_annotations:
              summary: 20% of charge runs fail

  - name: a lease that was lost
    interval: 1m
    input_series:
      - { series: 'celery_lease_losses_total{instance="a"}', values: '0x5 3x30' }
      - { series: 'celery_lease_losses_total{instance="b"}', values: '7x35' }
    alert_rule_test:
      - eval_time: 7m
        alertname: CeleryLeaseLost
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: Worker a lost its lease, and other workers recovered its tasks
              description: It was stalled or disconnected from Redis for longer than its lease. Late-acknowledged tasks may have run twice.
      - { eval_time: 25m, alertname: CeleryLeaseLost, exp_alerts: [] }

  - name: a Redis that may evict
    interval: 1m
    input_series:
      - { series: 'celery_broker_may_evict{instance="a"}', values: '0x5 1x5' }
    alert_rule_test:
      - { eval_time: 5m, alertname: CeleryRedisMayEvict, exp_alerts: [] }
      - eval_time: 8m
        alertname: CeleryRedisMayEvict
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: Redis may evict tasks or results when its memory is full
              description: Set maxmemory-policy to noeviction.

  - name: a queue that grows after its last worker has gone
    interval: 1m
    input_series:
      - { series: 'celery_queue_length{queue="reports",instance="a"}', values: '0 stale' }
      - { series: 'celeriac_queue_length{queue="reports",instance="m"}', values: '0+500x20' }
    alert_rule_test:
      - eval_time: 20m
        alertname: CeleryQueueBacklog
        exp_alerts:
          - exp_labels: { severity: warning, queue: reports }
            exp_annotations:
              summary: Queue reports has 10000 waiting tasks
      - eval_time: 20m
        alertname: CeleryBacklogGrows
        exp_alerts:
          - exp_labels: { severity: warning, queue: reports }
            exp_annotations:
              summary: Queue reports is growing, 10000 tasks are waiting
              description: Tasks arrive faster than workers finish them. Add workers, or check for a task that has become slow.

  - name: a condition that two managers report, one without a subject, and one that is no incident
    interval: 1m
    input_series:
      - series: 'celeriac_condition{kind="stalled-queue",severity="critical",subject="mails",instance="m"}'
        values: '1x3 stale'
      - series: 'celeriac_condition{kind="stalled-queue",severity="critical",subject="mails",instance="n"}'
        values: '1x3 stale'
      - { series: 'celeriac_condition{kind="no-beat",severity="warning",instance="m"}', values: '1x3 stale' }
      - { series: 'celeriac_condition{kind="other",severity="info",instance="m"}', values: '1x5' }
    alert_rule_test:
      - eval_time: 2m
        alertname: CeleryCondition
        exp_alerts:
          - exp_labels: { severity: critical, kind: stalled-queue, subject: mails }
            exp_annotations:
              summary: 'stalled-queue: mails'
              description: The console's overview has the details and the next step.
          - exp_labels: { severity: warning, kind: no-beat }
            exp_annotations:
              summary: no-beat
              description: The console's overview has the details and the next step.
      - { eval_time: 5m, alertname: CeleryCondition, exp_alerts: [] }

  - name: one manager is down, and then both
    interval: 1m
    input_series:
      - { series: 'up{job="celeriac-manager",instance="m"}', values: '0x15' }
      - { series: 'up{job="celeriac-manager",instance="n"}', values: '1x7 0x7' }
    alert_rule_test:
      - { eval_time: 7m, alertname: CeleryManagerDown, exp_alerts: [] }
      - eval_time: 14m
        alertname: CeleryManagerDown
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: No manager reports metrics, so conditions and queues without workers raise no alert
              description: The manager is stopped, cannot reach Redis, or rejects the key in prometheus.yml.
