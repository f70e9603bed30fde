"""Celery's own integration suite against a worker that is another process: `plugin` is loaded by pytest.

The suite expects its worker as a thread of the test process and looks into it. Here a command is started instead, and what
the tests look at is asked for from outside. The environment says how (scripts/conformance/pytest-run.mjs sets it):

  CONFORMANCE_WORKER    shell command that execs the worker
  CONFORMANCE_OUT       folder for results.tsv and worker.log
  CONFORMANCE_EXCLUDED  file of `test<TAB>reason`: these are skipped
  TEST_BROKER, REDIS_HOST, REDIS_PORT  one Redis, of which database 0 is emptied
  TEST_BACKEND          the same Redis, or an empty database
"""
