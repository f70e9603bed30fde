apiVersion: v1
kind: Secret
metadata:
  name: celeriac
stringData:
  # The password of redis.yaml. The two URLs must have the same one.
  REDIS_PASSWORD: password
  # In a URL's password, write / as %2F, @ as %40 and : as %3A.
  CELERY_BROKER_URL: redis://:password@redis:6379/0
  CELERY_RESULT_BACKEND: redis://:password@redis:6379/1
  # The job manager's API keys. See docs/run/job-manager.md.
  CELERIAC_MANAGER_API_KEYS: '{"admin": {"key": "16 characters or more", "role": "admin"}}'
  FLOWER_BASIC_AUTH: user:password
