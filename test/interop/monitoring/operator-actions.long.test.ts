/** What the history says after an operator has revoked, rerun or sent a task for a Python worker. */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { closedGate } from '../../support/gate.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { findPython, killLeftovers, python, startPythonWorker, type RunningWorker } from '../../support/processes.ts';
import { testRedis, type TestRedis } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

(findPython() === undefined ? describe.skip : describe)('with a manager and Python workers', () => {
  let server: TestRedis;
  let url: string;
  let api: JobApi;
  let worker: RunningWorker;

  const start = (name: string): Promise<RunningWorker> =>
    startPythonWorker(
      { broker: url },
      {
        app: 'incidents_app',
        args: ['-E', '-n', name, '-P', 'threads', '-c', '2'],
        settings: { result_extended: true },
      },
    );
  const reaches = (id: string, state: string): Promise<void> =>
    until(`${id} to be ${state}`, async () => (await api.app.history.past()).task(id)?.state === state, 90_000);

  beforeAll(async () => {
    server = await testRedis();
    url = server.freshDb();
    api = await startJobApi(url);
    worker = await start('first@python');
  }, 180_000);
  afterAll(async () => {
    await killLeftovers();
    await api.stop();
    await server.stop();
  });

  test('a task that was revoked while it waited is not said to have expired', async () => {
    const { control, history } = api.app;
    const { id } = await api.app.sendTask('tasks.echo', { args: [1], queue: 'later' });
    await control.revokeWaiting([id]);
    await control.addConsumer('later');
    await reaches(id, 'REVOKED');
    await until('the result', async () => (await api.app.asyncResult(id).state()) === 'REVOKED');
    expect((await api.app.why(id)).summary).toMatch(/has ended with state REVOKED\.$/u);
    expect((await history.get(id))?.note ?? '').not.toContain('expired');
  }, 180_000);

  test('the wait and the queue of a task that an admin sends or reruns are known', async () => {
    const { history } = api.app;
    const { body } = await api.ask(keyOf('root'), 'POST', '/cluster/send-task', { name: 'tasks.fail', args: ['no'] });
    const id = String(body['task_id']);
    await reaches(id, 'FAILURE');
    expect(await history.get(id)).toMatchObject({ queue: 'celery', sentAtMs: expect.any(Number) });
    const rerunAt = Date.now();
    await history.rerun(id);
    await until('the time of the rerun', async () => ((await history.get(id))?.sentAtMs ?? 0) >= rerunAt, 30_000);
  }, 180_000);

  test('a chord still hangs after its lost part has run again, and a task that was not due has not begun', async () => {
    const [{ history }, gate] = [api.app, closedGate()];
    await python(
      { broker: url },
      `from celery import chord
parts = [echo.s(1).set(task_id='done'), app.signature('incidents.tracked', [${JSON.stringify(gate.path)}], task_id='lost')]
chord(parts, echo.s()).apply_async()
echo.apply_async([1], task_id='scheduled', countdown=900)
print('null')`,
    );
    await Promise.all([reaches('done', 'SUCCESS'), reaches('lost', 'STARTED'), reaches('scheduled', 'RECEIVED')]);
    await until('the part to run', () => gate.hasBegun());
    await worker.kill();
    await Promise.all([start('second@python'), reaches('lost', 'LOST'), reaches('scheduled', 'PENDING')]);
    expect((await history.rerun('scheduled')).notes).toEqual([expect.stringMatching(/before it was due.*its ETA/u)]);

    gate.open();
    await history.rerun('lost');
    await reaches('lost', 'SUCCESS');
    const [{ body }, graph] = await Promise.all([
      api.ask(keyOf('root'), 'GET', '/cluster/warnings'),
      history.workflow('lost'),
    ]);
    expect(body['warnings']).toContainEqual(expect.objectContaining({ kind: 'hung-chord', subject: 'lost' }));
    expect(graph.summary).toMatch(/has 1 of 2 parts, and is held up by incidents\.tracked\[lost\]/u);
    expect(graph.tasks.find(({ id }) => id === 'lost')?.note).toContain('without its chord');
  }, 180_000);
});
