"""Runs Celery's integration suite against a worker in another process. pytest loads `plugin`.

The suite expects a worker thread in the test process and reads its internals. This harness starts a command instead,
and queries that state remotely. scripts/conformance/pytest-run.mjs sets these variables:

  CONFORMANCE_WORKER    shell command that execs the worker
  CONFORMANCE_OUT       folder for results.tsv and worker.log
  CONFORMANCE_EXCLUDED  file of `test<TAB>reason`: these are skipped
  TEST_BROKER, REDIS_HOST, REDIS_PORT  one Redis, of which database 0 is emptied
  TEST_BACKEND          the same Redis, or an empty database
"""
