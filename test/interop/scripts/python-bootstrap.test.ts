/** What the bootstrap says when it falls back to the machine's Celery. The tests' own Python stands for that. */
import { expect, test } from '@jest/globals';
import { findPython } from '../../support/processes.ts';
import { keptLog, script } from '../../support/scripts.ts';

const { ensurePython } = await script('bootstrap/python');

test("the bootstrap prints why it takes the machine's Celery instead of the project's environment", async () => {
  Object.assign(process.env, { CELERIAC_PYTHON: findPython(), CELERIAC_BOOTSTRAP_SKIP: 'venv' });
  const log = keptLog();
  expect(await ensurePython({ log })).toMatchObject({ kind: 'system' });
  expect(log.lines).toEqual([
    "python: the project's own environment is not used (venv: skipped by CELERIAC_BOOTSTRAP_SKIP)",
    expect.stringContaining('installed on this machine'),
  ]);
});
