# Redis, two celeriac workers with separate queues, a beat, Flower, and a Python producer that uses plain Celery.
#
#   cp .env.example .env                         # and fill in its three secrets
#   docker compose up -d --build                 # Flower is at http://localhost:5555
#   docker compose run --rm producer             # add.delay(2, 2).get() and friends, answered by the worker
#   docker compose --profile insight up -d       # adds Redis Insight at http://localhost:5540
#
# CELERIAC_MODULE is your task module, in JavaScript or TypeScript. Mount it as a volume in any folder, or build your
# own image (docs/run/deploying.md). Flower's task buttons need the task names. To provide them, run
# `celeriac -A MODULE python-stub -o tasks/celeriac_tasks.py` and mount that folder.

name: celeriac

x-urls: &urls
  CELERY_BROKER_URL: redis://:${REDIS_PASSWORD:?set REDIS_PASSWORD, letters and digits}@redis:6379/0
  CELERY_RESULT_BACKEND: redis://:${REDIS_PASSWORD:?set REDIS_PASSWORD, letters and digits}@redis:6379/1

# Docker keeps logs without a limit by default.
x-logging: &logging
  driver: json-file
  options:
    max-size: 10m
    max-file: '3'

services:
  redis:
    image: redis:8-alpine
    # noeviction: a full broker must reject new writes instead of evicting messages.
    command:
      - redis-server
      - --requirepass
      - ${REDIS_PASSWORD:?set REDIS_PASSWORD, letters and digits}
      - --appendonly
      - 'yes'
      - --appendfsync
      - everysec
      - --maxmemory
      - 512mb
      - --maxmemory-policy
      - noeviction
    environment:
      REDISCLI_AUTH: ${REDIS_PASSWORD:?set REDIS_PASSWORD, letters and digits}
    healthcheck:
      # Check for PONG, because redis-cli exits with 0 on an error reply, as when Redis is loading or needs a password.
      test: ['CMD-SHELL', 'redis-cli ping | grep -q PONG']
      interval: 5s
      timeout: 3s
      retries: 10
    ports:
      - '127.0.0.1:${REDIS_PORT:-6379}:6379'
    volumes:
      - redis-data:/data
    restart: unless-stopped
    logging: *logging

  worker: &worker
    build: .
    command: celeriac worker -l info -E -Q celery
    environment: &worker-environment
      <<: *urls
      CELERY_APP: ${CELERIAC_MODULE:-examples/quickstart/tasks.mjs}
      CELERIAC_HEALTH_PORT: '8080'
      CELERIAC_METRICS_PORT: '8080'
      # Stops the tasks that still run 55 seconds after TERM, so that jobs save and are requeued before the KILL.
      REMAP_SIGTERM: SIGQUIT
      CELERY_WORKER_SOFT_SHUTDOWN_TIMEOUT: '55'
    depends_on:
      redis:
        condition: service_healthy
    healthcheck:
      # Checks liveness. Use /readyz if something must wait until the worker is consuming.
      test:
        - CMD
        - node
        - -e
        - "fetch('http://127.0.0.1:8080/livez').then((r) => process.exit(Number(!r.ok)), () => process.exit(1))"
      interval: 10s
      timeout: 3s
      start_period: 20s
      retries: 3
    init: true
    # Time from TERM to KILL. Keep it 5 seconds above the soft shutdown's timeout.
    stop_grace_period: 60s
    restart: unless-stopped
    logging: *logging

  # One service per set of queues, so that slow or heavy tasks do not delay the others.
  worker-slow:
    <<: *worker
    command: celeriac worker -l info -E -Q slow,reports -c 10 -n slow@%h

  # Sends the periodic tasks of CELERIAC_MODULE. Run only one. To keep its schedule file, point -s at a mounted volume.
  beat:
    <<: *worker
    command: celeriac beat -l info -s /tmp/beat-schedule
    healthcheck:
      disable: true

  flower:
    build:
      context: .
      dockerfile: flower.Dockerfile
    command: celery flower --address=0.0.0.0 --port=5555
    environment:
      <<: *urls
      FLOWER_BASIC_AUTH: ${FLOWER_BASIC_AUTH:?set FLOWER_BASIC_AUTH, user:password}
    depends_on:
      redis:
        condition: service_healthy
    healthcheck:
      test:
        - CMD
        - python
        - -c
        - "import urllib.request; urllib.request.urlopen('http://127.0.0.1:5555/healthcheck', timeout=2)"
      interval: 10s
      timeout: 3s
      start_period: 20s
      retries: 3
    ports:
      - '127.0.0.1:${FLOWER_PORT:-5555}:5555'
    restart: unless-stopped
    logging: *logging

  # The console: http://localhost:8000/, with $MANAGER_API_KEY to log in.
  # Jobs over HTTP: . ./.env && curl -H "X-API-Key: $MANAGER_API_KEY" http://localhost:8000/api/v1/jobs
  manager:
    <<: *worker
    command: celeriac manager --host 0.0.0.0 --port 8000
    environment:
      <<: *urls
      CELERY_APP: ${CELERIAC_MODULE:-examples/quickstart/tasks.mjs}
      CELERIAC_MANAGER_API_KEYS: '{"admin": {"key": "${MANAGER_API_KEY:?set MANAGER_API_KEY, 16 characters or more}", "role": "admin"}}'
    healthcheck:
      test:
        - CMD
        - node
        - -e
        - "fetch('http://127.0.0.1:8000/health-check/redis').then((r) => process.exit(Number(!r.ok)), () => process.exit(1))"
      interval: 10s
      timeout: 3s
      start_period: 20s
      retries: 3
    ports:
      - '127.0.0.1:${MANAGER_PORT:-8000}:8000'

  producer:
    build:
      context: .
      dockerfile: flower.Dockerfile
    command: python scripts/python/producer.py
    environment:
      <<: *urls
    depends_on:
      redis:
        condition: service_healthy
      worker:
        condition: service_started
    profiles:
      - tools
    restart: 'no'
    logging: *logging

  # A browser for the keys in Redis. It has no login and knows Redis' password, so publish it only on loopback.
  redis-insight:
    image: redis/redisinsight:2.70
    environment:
      RI_REDIS_HOST: redis
      RI_REDIS_PORT: '6379'
      RI_REDIS_PASSWORD: ${REDIS_PASSWORD:?set REDIS_PASSWORD, letters and digits}
    depends_on:
      redis:
        condition: service_healthy
    ports:
      - '127.0.0.1:${REDIS_INSIGHT_PORT:-5540}:5540'
    profiles:
      - insight
    restart: unless-stopped
    logging: *logging

volumes:
  redis-data:
