/** Two apps share one database by `global_keyprefix`, with the same queue and worker names: neither sees the other. */
import { beforeAll, expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { findPython, python, startPythonWorker, startWorker } from '../../support/processes.ts';

const run = findPython() === undefined ? test.skip : test;

interface App {
  readonly settings: Record<string, unknown>;
  readonly client: Celeriac;
}

const server = useRedis();
let url: string;
let apps: App[] = [];

async function open(prefix: string): Promise<App> {
  const options = { global_keyprefix: prefix };
  const settings = { broker_transport_options: options, result_backend_transport_options: options };
  await Promise.all([startWorker({ broker: url }, { settings }), startPythonWorker({ broker: url }, { settings })]);
  return { settings, client: autoClose(new Celeriac('client', { broker_url: url, result_backend: url, ...settings })) };
}

beforeAll(async () => {
  url = server.freshDb();
  // One prefix begins with the other.
  if (findPython() !== undefined) apps = await Promise.all(['shop', 'shop2'].map(open));
});

run("apps with different key prefixes do not see each other's messages, results or remote commands", async () => {
  const [shop, other] = apps as [App, App];
  const ids = Array.from({ length: 40 }, (_, i) => `same${i}`);
  const results = await Promise.all(
    apps.map(async ({ client }, i) => {
      const sent = await Promise.all(ids.map((taskId) => client.sendTask('tasks.add', { args: [i, 0], taskId })));
      return Promise.all(sent.map((result) => result.get({ timeout: 60 })));
    }),
  );
  expect(results).toEqual([0, 1].map((i) => ids.map(() => i)));

  const ask = (app: App, program: string): Promise<unknown> => python({ broker: url }, program, app.settings);
  await ask(shop, 'app.control.cancel_consumer("celery", reply=True, timeout=60, limit=2)');
  const queues = `
answers = app.control.inspect(timeout=60, limit=2).active_queues()
print(json.dumps([len(queues) for queues in answers.values()]))`;
  expect(await ask(shop, queues)).toEqual([0, 0]);
  expect(await ask(other, queues)).toEqual([1, 1]);
});
