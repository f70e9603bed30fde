# The Python side: Flower, and the programs in scripts/python, with the versions that the tests use.
FROM python:3.15-slim-trixie
WORKDIR /app
COPY scripts/python/requirements.txt scripts/python/requirements.txt
RUN pip install --no-cache-dir --no-deps -r scripts/python/requirements.txt
COPY scripts/python scripts/python
# The user nobody, by numeric id.
USER 65534:65534
ENV FLOWER_PORT=5555
EXPOSE 5555
# This endpoint needs no login.
HEALTHCHECK --interval=10s --timeout=3s --start-period=20s --retries=3 \
  CMD ["python", "-c", "import os, urllib.request; urllib.request.urlopen('http://127.0.0.1:' + os.environ['FLOWER_PORT'] + '/healthcheck', timeout=2)"]
# Broker and results come from CELERY_BROKER_URL and CELERY_RESULT_BACKEND, the login from FLOWER_BASIC_AUTH. Flower's
# buttons need your task names: generate them with `celeriac python-stub -o celeriac_tasks.py`, mount that file below
# PYTHONPATH, and name it in CELERY_APP.
ENV PYTHONPATH=/app/tasks
CMD ["celery", "flower", "--address=0.0.0.0"]
