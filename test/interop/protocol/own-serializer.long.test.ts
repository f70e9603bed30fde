/** A custom serializer, registered with kombu and with `registerSerializer`, works in both directions. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac, registerSerializer, TaskError } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { python, startPythonWorker, startWorker } from '../../support/processes.ts';

const settings = { task_serializer: 'shop', result_serializer: 'shop', accept_content: ['shop'] };
const app = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'own-serializer.mjs');

const server = useRedis();

const PRODUCER = `
from own_serializer_app import *
import datetime
from celery import chord, group
def failure(result):
    try: result.get(timeout=60)
    except Exception as error: return [type(error).__name__, *error.args]
stored = add.delay(1, 1)
stored.get(timeout=60)
print(json.dumps({
    'add': add.delay(2, 3).get(timeout=60),
    'echo': echo.delay(datetime.date(2026, 1, 2)).get(timeout=60),
    'fail': failure(fail.delay('no')),
    'chord': chord([add.s(i, 1) for i in range(5)])(echo.s()).get(timeout=60),
    'chain': (add.s(1, 2) | add.s(3)).delay().get(timeout=60),
    'ping': list(app.control.inspect(timeout=20).ping().values()),
    'stored': app.backend.get(app.backend.get_key_for_task(stored.id)).decode()[:5],
}))`;

test("a prefork worker runs Python's tasks and answers its commands in a custom serialization format", async () => {
  const url = server.freshDb();
  autoClose(await startWorker({ broker: url }, { app, settings, args: ['-P', 'prefork', '-c', '2'] }));
  expect(await python({ broker: url }, PRODUCER, settings)).toEqual({
    add: 5,
    echo: '2026-01-02',
    fail: ['ValueError', 'no'],
    chord: [1, 2, 3, 4, 5],
    chain: 6,
    ping: [{ ok: 'pong' }],
    stored: 'shop:',
  });
});

test("a Python worker runs a celeriac client's tasks in a custom serialization format", async () => {
  registerSerializer('shop', {
    contentType: 'application/x-shop',
    encode: (value) => `shop:${JSON.stringify(value)}`,
    decode: (text: string) => JSON.parse(text.slice('shop:'.length)) as unknown,
  });
  const url = server.freshDb();
  await startPythonWorker({ broker: url }, { app: 'own_serializer_app', settings });
  const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url, ...settings }));
  const sum = await client.sendTask('tasks.add', { args: [2, 3] });
  expect(await sum.get({ timeout: 60 })).toBe(5);
  const failed = await client.sendTask('tasks.fail', { args: ['no'] });
  await expect(failed.get({ timeout: 60 })).rejects.toThrow(TaskError);
});
