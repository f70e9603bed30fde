/** An argument with a secret name is masked, also as the key of a limit or a unique task, which can still be linked to. */
import { expect, test } from '@jest/globals';
import type { Celeriac } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { envelope } from '../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi } from '../../support/job-api.ts';
import { until } from '../../support/until.ts';
import { untilRecording } from '../../support/history.ts';

const server = useRedis();

test('secret limit and unique keys are masked in API responses, and the masked key works as a filter', async () => {
  const gate = Promise.withResolvers<null>();
  const api = await startJobApi(server.freshDb(), { workerSendTaskEvents: true }, (app: Celeriac) => {
    const run = (_key: string): Promise<null> => gate.promise;
    app.task('call', { params: ['apiKey'], limits: { by: 'apiKey', concurrency: 1 } }, run);
    app.task('sync', { params: ['token'], unique: { by: 'token', onDuplicate: 'after' } }, run);
    app.task('bill', { params: ['tenant'], limits: { by: 'tenant', concurrency: 1 } }, run);
  });
  await untilRecording(api.app);
  autoClose(await startTestWorker(api.app, { concurrency: 10 }));
  const ask = (path: string) => api.ask(keyOf('root'), 'GET', path);
  onCleanup(() => gate.resolve(null));
  for (const [name, key, shown] of [
    ['call', 'hunter2', /key "\*{8}[\da-f]{8}"/u],
    ['sync', 'hunter2', /key "sync:\*{8}[\da-f]{8}"/u],
    ['bill', 'acme', /key "acme"/u],
  ] as const) {
    await api.app.sendTask(name, { args: [key], taskId: `${name}-1` });
    await until('the first to run', async () => (await api.app.why(`${name}-1`)).place === 'running', 30_000);
    await api.app.sendTask(name, { args: [key], taskId: `${name}-2` });
    await until('the second to wait', async () => (await api.app.why(`${name}-2`)).place === 'limited', 30_000);
    const { body, text } = await ask(`/tasks/${name}-2/why`);
    expect(body['summary']).toMatch(shown);
    expect(text).not.toContain('hunter2');
  }
  const { text } = await ask('/cluster/limits');
  expect(text).not.toContain('hunter2');
  const [key] = /\*{8}[\da-f]{8}/u.exec(text) ?? [];
  expect((await ask(`/cluster/limits/call/holders?key=${key}`)).body['holders']).toMatchObject([{ id: 'call-1' }]);
  expect((await ask(`/waiting?limit_name=call&limit_key=${key}`)).body['tasks']).toMatchObject([
    { id: 'call-2', args: "('********',)" },
  ]);
  for (const query of ['limit_name=call&limit_key=hunter2', 'search=hunter2'])
    expect((await ask(`/waiting?${query}`)).body['tasks']).toEqual([]);
  expect((await ask('/cluster/limits/call/holders?key=hunter2')).body['holders']).toEqual([]);

  await until('the events', async () => (await api.app.history.list({ state: 'STARTED' })).total === 3);
  const [list, page] = [await ask('/history/tasks'), await ask('/history/tasks/call-1')];
  expect(page.body['task']).toMatchObject({ args: "('********',)" });
  expect([list.text.includes('hunter2'), list.text.includes('acme')]).toEqual([false, true]);
  expect((await ask('/history/tasks?search=hunter2')).body['total']).toBe(0);

  const message = envelope({ headers: { task: 'call', id: 'dead', argsrepr: "('hunter2',)", kwargsrepr: '{}' } });
  await api.app.broker.command('XADD', 'celeriac:quarantine', '*', 'queue', 'q', 'reason', 'no', 'message', message);
  expect((await ask('/dead-letters')).text).toContain("('********',) {}");
}, 120_000);

test.each([
  ['a limit of a queue', { by: 'apiKey', concurrency: 1 }, 'queue/celery'],
  ['fairBy', { fairBy: 'iban' }, 'turns/celery'],
  ['a limit of a queue with fairBy', { by: 'iban', fairBy: 'apiKey', concurrency: 1 }, 'queue/celery'],
])(
  'the secret key of %s is masked, and the masked key works as a filter',
  async (_name, limit, name) => {
    const gate = Promise.withResolvers<null>();
    const settings = { celeriacQueueLimits: { celery: limit }, celeriacSecretNames: ['iban'] };
    const api = await startJobApi(server.freshDb(), settings, (app: Celeriac) => {
      app.task('call', { params: ['apiKey', 'iban'] }, (_key: string, _iban: string) => gate.promise);
    });
    const send = (taskId: string) =>
      api.app.sendTask('call', { kwargs: { apiKey: 'hunter2', iban: 'hunter2' }, taskId });
    const ask = (path: string) => api.ask(keyOf('root'), 'GET', path);
    const ids = ['1', '2', '3', '4', '5', '6'];
    for (const id of ids) await send(id);
    autoClose(await startTestWorker(api.app, { concurrency: 1 }));
    onCleanup(() => gate.resolve(null));
    await until('the last to wait', async () => (await api.app.why('6')).place === 'limited', 30_000);
    let limits = '';
    await until('the list of limits', async () => (limits = (await ask('/cluster/limits')).text).includes(name));
    const [key] = /\*{8}[\da-f]{8}/u.exec(limits) ?? [];
    const [why, waiting] = await Promise.all([
      ask('/tasks/6/why'),
      ask(`/waiting?limit_name=${encodeURIComponent(name)}&limit_key=${key}`),
    ]);
    expect(waiting.body['tasks']).toContainEqual(expect.objectContaining({ id: '6' }));
    expect(why.body['waits_for']).toMatchObject({ key });
    expect(limits + why.text + waiting.text).not.toContain('hunter2');
  },
  120_000,
);
