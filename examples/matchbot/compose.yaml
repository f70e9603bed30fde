# MatchBot in containers. The README has the commands.

name: matchbot

x-environment: &environment
  CELERY_BROKER_URL: redis://redis:6379/0
  CELERY_RESULT_BACKEND: redis://redis:6379/1
  OPENAI_BASE_URL: ${OPENAI_BASE_URL:-http://model:8000}
  OPENAI_API_KEY: ${OPENAI_API_KEY:-none}
  SMTP_URL: ${SMTP_URL:-smtp://mail:8000}
  MAIL_FROM: ${MAIL_FROM:-matchbot@example.com}
  MAIL_TO: ${MAIL_TO:-sales@example.com}
  SENTRY_DSN: ${SENTRY_DSN:-}
  WEBHOOK_URL: http://receiver:8000
  WEBHOOK_SECRET: YSBzZWNyZXQgdGhhdCBib3RoIHNpZGVzIGtub3c=
  MANAGER_URL: http://manager:8000
  MATCHBOT_LISTEN: 0.0.0.0:8000
  MATCHBOT_REPORTS: /data/reports
  MATCHBOT_MAIL: /data/mail
  PYTHONUNBUFFERED: '1'

x-service: &service
  environment: *environment
  init: true
  restart: unless-stopped
  logging:
    driver: json-file
    options:
      max-size: 10m
      max-file: '3'

x-node: &node
  <<: *service
  build:
    context: ../..
    dockerfile: examples/matchbot/Dockerfile
  volumes:
    - data:/data

# The files of the orders have the same path here as in the worker.
x-python: &python
  <<: *service
  build:
    context: ../..
    dockerfile: flower.Dockerfile
  working_dir: /app/examples/matchbot
  volumes:
    - .:/app/examples/matchbot:ro
  healthcheck:
    disable: true

x-after-redis: &after-redis
  redis:
    condition: service_healthy

services:
  # Only the other services reach it: it publishes no port.
  redis:
    <<: *service
    image: redis:8-alpine
    command: redis-server --appendonly yes --maxmemory-policy noeviction
    environment: {}
    healthcheck:
      test: ['CMD-SHELL', 'redis-cli ping | grep -q PONG']
      interval: 10s
    volumes:
      - redis:/data

  # To run more workers: docker compose up -d --scale worker=3
  worker:
    <<: *node
    command: celeriac -A app.ts worker -l info -E -Q default,file_processing,ai_matching,reports,cleanup
    environment:
      <<: *environment
      CELERIAC_HEALTH_PORT: '8080'
    healthcheck:
      test: ['CMD', 'node', '-e', "fetch('http://127.0.0.1:8080/readyz').then((r) => process.exit(Number(!r.ok)))"]
      interval: 10s
      start_period: 30s
    depends_on: *after-redis
    stop_grace_period: 60s
    volumes:
      - data:/data
      - ./orders:/app/examples/matchbot/orders:ro

  beat:
    <<: *node
    command: celeriac -A app.ts beat -l info -s /data/schedule.json
    depends_on: *after-redis

  manager:
    <<: *node
    command: celeriac -A app.ts manager --host 0.0.0.0 --port 8000
    environment:
      <<: *environment
      CELERIAC_MANAGER_API_KEYS: '{"admin": {"key": "${MANAGER_API_KEY:?set MANAGER_API_KEY, 16 characters or more}", "role": "admin"}}'
    healthcheck:
      test:
        - CMD
        - node
        - -e
        - fetch('http://127.0.0.1:8000/health-check/redis').then((r) => process.exit(Number(!r.ok)))
      interval: 10s
      start_period: 30s
    depends_on: *after-redis
    ports:
      - '127.0.0.1:8000:8000'

  flower:
    <<: *python
    command: celery flower --address=0.0.0.0 --port=5555
    environment:
      <<: *environment
      FLOWER_BASIC_AUTH: ${FLOWER_BASIC_AUTH:?set FLOWER_BASIC_AUTH, user:password}
    depends_on: *after-redis
    ports:
      - '127.0.0.1:5555:5555'

  # The stand-ins for OpenAI, a mail server and the system that gets the webhooks.
  model:
    <<: *node
    command: node model.ts
    volumes:
      - models:/app/.cache/models

  mail:
    <<: *node
    command: node mail.ts

  receiver:
    <<: *python
    command: python python/receiver.py

  backend:
    <<: *python
    command: sh -c 'python python/first_steps.py && python python/show.py'
    depends_on:
      manager:
        condition: service_healthy
      worker:
        condition: service_healthy
    profiles:
      - tools
    restart: 'no'

volumes:
  data:
  models:
  redis:
