/** Batches and snoozes in each pool, called from Python, and a rescheduled message that a Python worker takes over. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { launch, python, startPythonWorker, startWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const redis = useRedis();

test.each(['async', 'threads', 'prefork'])(
  'pool %s runs batches and snoozes, and a stop ends the wait',
  async (pool) => {
    const broker = redis.freshDb();
    const app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker }));
    const args = ['-P', pool, '--without-mingle', ...(pool === 'async' ? [] : ['-c', '1', '--child-concurrency', '3'])];
    const [worker, results] = await Promise.all([
      startWorker({ broker }, { app: join(root, 'test', 'fixtures', 'apps', 'batches.mjs'), args }),
      python(
        { broker },
        `calls = [('join', ['a']), ('join', [], {'some_text': 'b'}), ('join', ['!']), ('nap', [0.01])]
print(json.dumps([repr(each.get(timeout=100, propagate=False)) for each in [app.send_task(*call) for call in calls]]))`,
      ),
    ]);
    expect(results).toEqual(["'!ab'", "'!ab'", "TypeError('no text')", '0']);

    await app.sendTask('nap', { args: [600] });
    await until(
      'the limit to be postponed',
      async () => Number(await app.broker.command('TTL', 'celeriac:rate:nap')) > 60,
    );

    const plain = await app.sendTask('join', { args: ['w'] });
    await until('it to wait', () => worker.output().includes(`${plain.id} joins`));
    await app.control.revoke(plain.id);
    await expect(plain.get({ timeout: 60 })).rejects.toThrow(/^revoked$/u);

    const [revoked, last] = [await app.sendTask('join', { args: ['x'] }), await app.sendTask('join', { args: ['y'] })];
    await until('both to wait', () => [revoked, last].every(({ id }) => worker.output().includes(`${id} joins`)));
    await app.control.revoke(revoked.id, { terminate: true });
    await expect(revoked.get({ timeout: 60 })).rejects.toThrow('terminated');
    await worker.stop();
    expect(await last.get({ timeout: 60 })).toBe('y');
  },
);

test('a Python worker that takes over a message sees the time that the command has given it', async () => {
  const broker = redis.freshDb();
  const app = autoClose(new Celeriac('client', { brokerUrl: broker }));
  const [worker] = await Promise.all([
    startWorker({ broker }, { args: ['--without-mingle'] }),
    python({ broker }, `echo.apply_async([1], countdown=600, task_id='moved')`),
  ]);
  await until('it to be parked', () => app.broker.command('ZCARD', 'celeriac:parked:celery'));
  const args = ['-b', broker, 'queues', 'reschedule', 'moved', '2099-01-01T00:00Z', '--queue', 'celery'];
  const command = await launch(process.execPath, [join(root, 'dist', 'cli', 'main.js'), ...args], {}, null);
  expect([await command.ended, command.output()]).toEqual([0, expect.stringContaining('scheduled for 2099-01-01')]);
  await worker.stop();
  await startPythonWorker({ broker }, { args: ['-P', 'solo'] });
  await until('Python to list it', async () =>
    /"eta":"2099-01-01T00:00:00.*"id":"moved"/u.test(JSON.stringify(await app.control.inspect().scheduled())),
  );
});
