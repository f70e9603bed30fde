/** `celeriac migrate` sends the same messages as `celery migrate`, and a Python worker runs them. */
import { expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { findPython, python, startPythonWorker } from '../../support/processes.ts';

const main = join(import.meta.dirname, '..', '..', '..', 'dist', 'cli', 'main.js');
const keys = new BrokerKeys();
const server = useRedis();

const run = promisify(execFile);
const SEND = `
ids = [add.apply_async((i, 2), priority=i, headers={'x-own': 1.5}, expires=3600).id for i in range(4)]
ids.append(echo.apply_async(('h\\u00e9',), countdown=1, compression='gzip').id)
ids.append(echo.apply_async((b'x',), serializer='pickle').id)
print(json.dumps(ids))`;

/** Returns the messages of all priorities, without the fields that change on each publish. */
async function messagesAt(url: string): Promise<unknown[]> {
  const redis = testPort(url);
  const lists = await redis.pipeline([0, 3, 6, 9].map((step) => ['LRANGE', keys.list('celery', step), 0, -1] as const));
  return (lists as string[][]).map((list) =>
    list.map((raw) => {
      const message = JSON.parse(raw) as { properties: Record<string, unknown> };
      expect(message.properties['delivery_tag']).toMatch(/^[\da-f-]{36}$/u);
      // Celery reads the milliseconds as seconds on each migration. The Redis transport ignores this property.
      return { ...message, properties: { ...message.properties, delivery_tag: '', expiration: '' } };
    }),
  );
}

test('celeriac migrate writes the same messages as celery migrate, and a Python worker runs them', async () => {
  const [source, ours, theirs] = [server.freshDb(), server.freshDb(), server.freshDb()];
  const ids = (await python({ broker: source }, SEND)) as string[];
  const { stdout } = await run(process.execPath, [main, 'migrate', source, ours]);
  expect(stdout.split('\n')).toEqual(
    expect.arrayContaining([
      "Migrating task 1/6: [[0, 2], {}, {'callbacks': None, 'errbacks': None, 'chain': None, 'chord': None}]",
      '6 messages copied.',
    ]),
  );
  // By default Celery's command rejects the pickled message, with an unpredictable outcome.
  const accept = { accept_content: ['json', 'pickle'] };
  const env = {
    ...process.env,
    INTEROP_BROKER: source,
    INTEROP_BACKEND: source,
    INTEROP_PY_SETTINGS: JSON.stringify(accept),
  };
  const celery = ['-m', 'celery', '-A', 'interop_app', 'migrate', '-t', '1', source, theirs];
  const cwd = join(import.meta.dirname, '..', '..', 'support', 'python');
  await run(findPython() as string, celery, { env, cwd });
  expect(await messagesAt(ours)).toEqual(await messagesAt(theirs));

  // Without C_FORCE_ROOT, a Python worker refuses pickle if the tests run as root.
  autoClose(await startPythonWorker({ broker: ours }, { settings: accept, env: { C_FORCE_ROOT: 'true' } }));
  const results = `print(json.dumps([str(app.AsyncResult(id).get(timeout=60)) for id in ${JSON.stringify(ids)}]))`;
  expect(await python({ broker: ours }, results, accept)).toEqual(['2', '3', '4', '5', 'hé', "b'x'"]);
});
