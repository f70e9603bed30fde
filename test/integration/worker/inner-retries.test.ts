/** The retry of a task that runs inside another one repeats that caller, and the worker warns of it. */
import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();

/** Runs one use of a task that retries twice, and returns the result and the warnings. */
async function outcomeOf(use: string): Promise<[unknown, string[]]> {
  const url = server.freshDb();
  const lines: string[] = [];
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger(lines) });
  let runs = 0;
  const mail = app.task('mail', { bind: true }, (task, _address: string) => {
    if (++runs <= 2) throw task.retry({ countdown: 0 });
    return 'sent';
  });
  const uses = {
    run: app.task('order', { maxRetries: 1 }, () => mail.run('private')).s(),
    step: app.task('job', { bind: true, job: true }, (task) => task.step('mail', () => mail.run('private'))).s(),
    map: mail.map(['private']),
    chunks: mail.chunks([['private']], 1),
    'a task of its own': mail.s('private'),
    apply: app.task('applies', async () => (await mail.apply({ args: ['private'] })).get()).s(),
    'a run whose error is caught': app.task('catches', () => mail.run('private').catch(() => 'sent')).s(),
  };
  await testWorker(app).start();
  const result: unknown = await (await uses[use as keyof typeof uses].applyAsync()).get({ timeout: 60 });
  return [[result].flat(2)[0], lines.filter((line) => /^WARNING .*retry/u.test(line))];
}

test.each([
  ['run', 'order'],
  ['step', 'job'],
  ['map', 'celery.map'],
  ['chunks', 'celery.starmap'],
])(
  'a retry inside %s repeats the caller, with a warning that names both tasks and no argument',
  async (use, caller) => {
    const [result, warnings] = await outcomeOf(use);
    const warning = expect.stringContaining(`"mail" has asked for a retry inside "${caller}"`);
    expect([result, warnings]).toEqual(['sent', [warning, warning]]);
    expect(warnings.join('\n')).not.toContain('private');
  },
);

test.each(['a task of its own', 'apply', 'a run whose error is caught'])(
  'a retry in %s gives no warning',
  async (use) => {
    expect(await outcomeOf(use)).toEqual(['sent', []]);
  },
);
