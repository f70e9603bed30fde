/** Pickle against Python's own module, and against a Celery application that pickles tasks, results and commands. */
import { expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, dumpPickle, Duration, loadPickle } from '../../../src/index.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { python, startPythonWorker, startWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const settings = { task_serializer: 'pickle', result_serializer: 'pickle', accept_content: ['pickle'] };
const app = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'pickle.mjs');
const folder = tempFolder();

const server = useRedis();

test('Python values in pickle protocols 2 to 5 survive a round trip through celeriac', async () => {
  const urls = { broker: server.freshDb() };
  const pickles = (await python(
    urls,
    `
import pickle
from pickle_values import CASES
print(json.dumps([pickle.dumps(value, protocol).hex() for protocol, value, _ in CASES]))`,
  )) as string[];
  expect(pickles.length).toBeGreaterThan(200);
  const file = join(folder, 'written.json');
  writeFileSync(
    file,
    JSON.stringify(pickles.map((hex) => dumpPickle(loadPickle(Buffer.from(hex, 'hex'))).toString('hex'))),
  );
  const differences = await python(
    urls,
    `
import pickle
from pickle_values import CASES
written = [pickle.loads(bytes.fromhex(text)) for text in json.load(open(${JSON.stringify(file)}))]
same = lambda a, b: a == b if isinstance(b, set) else repr(a) == repr(b)
print(json.dumps([[p, repr(got), repr(expected)] for got, (p, _, expected) in zip(written, CASES, strict=True) if not same(got, expected)]))`,
  );
  expect(differences).toEqual([]);
});

const PRODUCER = `
from interop_app import app
import argparse, datetime
from celery import chord
add, echo = app.signature('tasks.add'), app.signature('tasks.echo')
call = lambda name, *args: app.send_task(name, args).get(timeout=60, propagate=False)
app.send_task('tasks.echo', [argparse.Namespace()])
print(json.dumps({
    'echo': repr(call('tasks.echo', {1: {datetime.timedelta(1)}})),
    'retry': repr(call('tasks.again', 5)),
    'fail': repr(call('tasks.fail', 'no')),
    'chord': chord([add.clone((i, 1)) for i in range(3)])(echo.clone()).get(timeout=60),
    'chain': (add.clone((1, 2)) | add.clone((3,))).delay().get(timeout=60),
    'ping': list(app.control.ping(timeout=20, limit=1)[0].values()),
}))`;

test.each(['async', 'prefork'])(
  'a worker with pool %s runs pickled tasks and answers pickled commands from Python',
  async (pool) => {
    const url = server.freshDb();
    const running = autoClose(await startWorker({ broker: url }, { app, settings, args: ['-P', pool, '-c', '1'] }));
    expect(await python({ broker: url }, PRODUCER, settings)).toEqual({
      echo: '{1: {datetime.timedelta(days=1)}}',
      retry: '{5}',
      fail: "ValueError('no')",
      chord: [1, 2, 3],
      chain: 6,
      ping: [{ ok: 'pong' }],
    });
    await until('the dead letter', () => running.output().includes('the class "argparse.Namespace"'));
    const client = autoClose(new Celeriac('client', { brokerUrl: url, ...settings }));
    expect(await client.deadLetters.list()).toMatchObject([{ reason: expect.stringContaining('argparse.Namespace') }]);
  },
);

test('a client reads pickled results and exceptions from a Python worker', async () => {
  const url = server.freshDb();
  await startPythonWorker({ broker: url }, { settings, env: { C_FORCE_ROOT: '1' } });
  const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url, ...settings }));
  const sum = await client.sendTask('tasks.add', { args: [new Duration(1), new Duration(0, 5)] });
  expect(await sum.get({ timeout: 60 })).toEqual(new Duration(1, 5));
  const failed = await client.sendTask('tasks.add', { args: [1, 'a'] });
  await expect(failed.get({ timeout: 60 })).rejects.toMatchObject({ excType: 'TypeError', excModule: 'builtins' });
});
