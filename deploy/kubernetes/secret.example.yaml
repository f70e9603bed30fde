# Fill in each empty password and key: `openssl rand -hex 16` makes one. Redis, the manager and Flower refuse to start
# without theirs.
apiVersion: v1
kind: Secret
metadata:
  name: celeriac
stringData:
  # The password of redis.yaml. The two URLs must have the same one, before the @.
  REDIS_PASSWORD: ''
  # In a URL's password, write / as %2F, @ as %40 and : as %3A.
  CELERY_BROKER_URL: redis://:@redis:6379/0
  CELERY_RESULT_BACKEND: redis://:@redis:6379/1
---
# The logins are apart from the secret above, whose values every worker gets.
apiVersion: v1
kind: Secret
metadata:
  name: manager
stringData:
  # The job manager's API keys, each of 16 characters or more. Prometheus reads /metrics with the second one.
  CELERIAC_MANAGER_API_KEYS: '{"admin": {"key": "", "role": "admin"}, "prometheus": {"key": "", "role": "viewer"}}'
---
apiVersion: v1
kind: Secret
metadata:
  name: flower
stringData:
  # Flower's login, as user:password.
  FLOWER_BASIC_AUTH: ''
