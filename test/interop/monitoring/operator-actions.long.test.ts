/** The history after an operator has revoked, rerun or sent a task for a Python worker. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import type { Condition as Warning } from '../../../src/console/documents.ts';
import { useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { findPython, python, startPythonWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

(findPython() === undefined ? describe.skip : describe)('with a manager and Python workers', () => {
  const server = useRedis();
  let url: string;
  let api: JobApi;
  let worker: RunningWorker;

  const start = (name: string): Promise<RunningWorker> =>
    startPythonWorker(
      { broker: url },
      {
        app: 'incidents_app',
        args: ['-E', '-n', name, '-P', 'threads', '-c', '4'],
        settings: { result_extended: true },
      },
    );
  const reaches = (id: string, state: string): Promise<void> =>
    until(`${id} to be ${state}`, async () => (await api.app.history.past()).task(id)?.state === state, 90_000);

  beforeAll(async () => {
    url = server.freshDb();
    api = await startJobApi(url);
    worker = await start('first@python');
  }, 180_000);

  test('a task that was revoked while queued is not reported as expired', async () => {
    const { control, history } = api.app;
    const { id } = await api.app.sendTask('tasks.echo', { args: [1], queue: 'later' });
    await control.revokeWaiting([id]);
    await control.addConsumer('later');
    await reaches(id, 'REVOKED');
    await until('the result', async () => (await api.app.asyncResult(id).state()) === 'REVOKED');
    expect((await api.app.why(id)).summary).toMatch(/has ended with state REVOKED\.$/u);
    expect((await history.get(id))?.note ?? '').not.toContain('expired');
  }, 180_000);

  test('the history records the queue and send time of a task that an admin sends or reruns', async () => {
    const { history } = api.app;
    const { body } = await api.ask(keyOf('root'), 'POST', '/cluster/send-task', { name: 'tasks.fail', args: ['no'] });
    const id = String(body['task_id']);
    await reaches(id, 'FAILURE');
    expect(await history.get(id)).toMatchObject({ queue: 'celery', sentAtMs: expect.any(Number) });
    const rerunAt = Date.now();
    await history.rerun(id);
    await until('the time of the rerun', async () => ((await history.get(id))?.sentAtMs ?? 0) >= rerunAt, 30_000);
  }, 180_000);

  test('a rerun from a stored result warns that a float such as 1.0 loses its type', async () => {
    const sends = `[app.send_task('tasks.fail', [value]).id for value in (1.0, 1.05, 'it is 1.0')]`;
    const ids = (await python({ broker: url }, `print(json.dumps(${sends}))`)) as string[];
    await Promise.all(ids.map((id) => reaches(id, 'FAILURE')));
    const { sent } = await api.app.history.rerunAll(ids, { dryRun: true });
    expect(sent.map(({ notes }) => notes.join(' ').includes('whole float'))).toEqual([true, false, false]);
  }, 180_000);

  test("rerunning or revoking a lost header task fails its chord, and a dead worker's scheduled task is reported as not started", async () => {
    const [{ history }, gate] = [api.app, closedGate()];
    const hung = async (): Promise<unknown[]> => {
      const { warnings } = (await api.ask(keyOf('root'), 'GET', '/cluster/warnings')).body as { warnings: Warning[] };
      return warnings.flatMap(({ kind, subject }) => (kind === 'hung-chord' ? [subject] : [])).sort();
    };
    // Only the caller knows the id of the third chord's body.
    const caller = python(
      { broker: url },
      `from celery import chord
def gated(id): return app.signature('incidents.tracked', [${JSON.stringify(gate.path)}], task_id=id)
chord([echo.s(1).set(task_id='done'), gated('lost')], echo.s()).apply_async()
chord([gated('revoked'), echo.s(1).set(queue='last')], echo.s()).apply_async(task_id='body')
echo.apply_async([1], task_id='scheduled', countdown=900)
try: chord([gated('only')], echo.s()).apply_async().get(timeout=150)
except Exception as error: print(json.dumps(type(error).__name__))`,
    );
    await Promise.all([reaches('done', 'SUCCESS'), reaches('lost', 'STARTED'), reaches('scheduled', 'RECEIVED')]);
    for (const id of ['lost', 'revoked', 'only']) {
      await reaches(id, 'STARTED');
      await until('the stored state', async () => (await api.app.asyncResult(id).state()) === 'STARTED');
    }
    await worker.kill();
    await Promise.all([start('second@python'), reaches('scheduled', 'PENDING')]);
    await Promise.all([reaches('lost', 'LOST'), reaches('revoked', 'LOST'), reaches('only', 'LOST')]);
    await until('the warnings', async () => (await hung()).length === 3);
    expect((await history.rerun('scheduled')).notes).toEqual([expect.stringMatching(/before it was due.*its ETA/u)]);

    gate.open();
    expect((await history.rerun('lost')).notes).toContainEqual(expect.stringMatching(/^Its chord .* fails\./u));
    await reaches('lost', 'SUCCESS');
    expect(await hung()).toEqual(['only', 'revoked']);
    const graph = await history.workflow('lost');
    expect(graph.summary).toBe(
      'The workflow has failed at incidents.tracked[lost] (its first run was lost, which failed its chord).',
    );
    expect(graph.tasks.find(({ id }) => id === 'lost')?.note).toContain('counted it as failed');

    await api.ask(keyOf('root'), 'POST', '/history/revoke', { ids: ['revoked', 'only'] });
    await reaches('revoked', 'REVOKED');
    expect([await hung(), await api.app.asyncResult('revoked').state()]).toEqual([[], 'REVOKED']);
    expect(await caller).toBe('TaskRevokedError');
    // Python's last part fails the body.
    await api.app.control.addConsumer('last');
    await expect(api.app.asyncResult('body').get({ timeout: 90 })).rejects.toThrow(/revoked raised WorkerLostError/u);
  }, 180_000);
});
