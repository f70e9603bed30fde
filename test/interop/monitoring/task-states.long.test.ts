/** One state for each task, lost workers and hanging chords, through the API and the CLI, with workers of both languages. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, test } from '@jest/globals';
import type { z } from 'zod';
import { Celeriac } from '../../../src/index.ts';
import type * as documents from '../../../src/manager/api/documents.ts';
import { autoClose, keepForFile, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { findPython, python, startPythonWorker, startWorker, type RunningWorker } from '../../support/processes.ts';
import { setGoneSince } from '../../support/time-passes.ts';
import { until } from '../../support/until.ts';

type Document<Name extends keyof typeof documents> = z.output<(typeof documents)[Name]>;

const root = join(import.meta.dirname, '..', '..', '..');
const LANGUAGES = ['node', 'python'] as const;
type Language = (typeof LANGUAGES)[number];

const server = useRedis();

(findPython() === undefined ? describe.skip : describe)('with a manager and workers of both languages', () => {
  let url: string;
  let app: Celeriac;
  let api: JobApi;
  let workers: Record<Language, RunningWorker>;

  /** Starts the worker `<name>@<language>`, which consumes the queue of the same name. */
  function start(language: Language, name = 'main'): Promise<RunningWorker> {
    const args = ['-E', '-n', `${name}@${language}`, '-Q', `${name}@${language}`, '-c', '4'];
    if (language === 'python')
      return startPythonWorker({ broker: url }, { app: 'incidents_app', args: [...args, '-P', 'threads'] });
    const module = join(root, 'test', 'fixtures', 'apps', 'incidents.mjs');
    const settings = { celeriac_lease_seconds: 5, celeriac_recovery_interval: 1 };
    return startWorker({ broker: url }, { app: module, args, settings, env: { TZ: 'Asia/Kolkata' } });
  }

  async function get<Name extends keyof typeof documents>(path: string): Promise<Document<Name>> {
    const { status, text, body } = await api.ask(keyOf('root'), 'GET', path);
    if (status !== 200) throw new Error(`${path}: ${text}`);
    return body as Document<Name>;
  }

  async function celeriac(...args: string[]): Promise<string> {
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('CELERIAC_TEST_')));
    const main = [join(root, 'dist', 'cli', 'main.js'), '-b', url, '--result-backend', url];
    return (await promisify(execFile)(process.execPath, [...main, ...args], { env })).stdout;
  }

  const send = async (name: string, queue: string, args: unknown[] = [], options = {}): Promise<string> =>
    (await app.sendTask(name, { args, queue, ...options })).id;

  /** Waits until the list has the task in this state. The list is read by a process other than the manager. */
  const listed = (id: string, state: string): Promise<void> =>
    until(
      `${id} to be ${state}`,
      async () => {
        const { tasks } = await app.history.list({ search: id, state });
        // Poll at a pace that leaves the processor to the workers.
        return tasks.some((task) => task.id === id) || sleep(100, false);
      },
      90_000,
    );

  async function expectEverywhere(id: string, state: string): Promise<Document<'WhereaboutsDocument'>> {
    await listed(id, state);
    const [page, why] = await Promise.all([
      get<'PastTaskDocument'>(`/history/tasks/${id}`),
      get<'WhereaboutsDocument'>(`/tasks/${id}/why`),
    ]);
    expect([page.task.state, why.task_state]).toEqual([state, state]);
    return why;
  }

  /** Sends a chord from Python. Each part is `[id, task, queue, argument]`, and the body is `<name>-body`. */
  const sendChord = (name: string, queue: string, parts: readonly (readonly string[])[]): Promise<unknown> =>
    python(
      { broker: url },
      `from celery import chord
parts = [app.signature(task, [argument], task_id=id, queue=queue) for id, task, queue, argument in ${JSON.stringify(parts)}]
chord(parts, echo.s().set(queue='${queue}')).apply_async(task_id='${name}-body')
print('null')`,
    );

  async function workflow(id: string): Promise<Document<'WorkflowDocument'> & { states: Record<string, string> }> {
    const graph = await get<'WorkflowDocument'>(`/tasks/${id}/workflow`);
    const states = graph.tasks.map(
      (task) => [task.id, `${task.is_sent ? task.state : 'unsent'}${task.is_blocking ? '!' : ''}`] as const,
    );
    return { ...graph, states: Object.fromEntries(states) };
  }

  beforeAll(async () => {
    url = server.freshDb();
    app = autoClose(new Celeriac('incidents', { brokerUrl: url, resultBackend: url }));
    api = await startJobApi(url);
    const [node, py] = await Promise.all([start('node'), start('python')]);
    workers = { node, python: py };
    await listed(await send('tasks.echo', 'main@node', [0]), 'SUCCESS');
  }, 180_000);

  test('the task list, task page and why agree on ignored, replaced and resultless tasks, and timestamps are correct', async () => {
    await Promise.all(
      LANGUAGES.map(async (language) => {
        const queue = `main@${language}`;
        const sentAt = Date.now();
        const ignored = await send('incidents.ignore', queue);
        const replaced = await send('incidents.replace', queue, [`idle@${language}`]);
        const resultless = await send('tasks.echo', queue, [1], { ignoreResult: true });
        expect(await expectEverywhere(resultless, 'SUCCESS')).toMatchObject({ place: 'ended', state: 'PENDING' });
        const { task } = await get<'PastTaskDocument'>(`/history/tasks/${resultless}`);
        expect(Date.parse(task.time)).toBeGreaterThanOrEqual(sentAt);
        expect(Date.parse(task.time)).toBeLessThanOrEqual(Date.now());
        expect(await expectEverywhere(ignored, 'IGNORED')).toMatchObject({
          place: 'ended',
          advice: expect.stringMatching(/^If it replaced itself, /u),
        });
        expect(await expectEverywhere(replaced, 'PENDING')).toMatchObject({ place: 'queued' });
        await app.control.purge({ queues: [`idle@${language}`] });
        expect(await expectEverywhere(replaced, 'REVOKED')).toMatchObject({
          place: 'unknown',
          worker: null,
          note: 'Its queue was purged.',
        });
      }),
    );
    const [ignored, started] = await Promise.all(
      ['ignored', 'started'].map((state) => celeriac('tasks', 'list', '--state', state)),
    );
    expect([ignored?.match(/ IGNORED .*Ignore or replace/gu)?.length, started]).toEqual([2, '']);
  }, 180_000);

  test('the task list, task page and why all report an expired task as REVOKED', async () => {
    for (const language of LANGUAGES) {
      const id = await send('tasks.echo', `main@${language}`, [1], { expires: new Date(Date.now() - 1000) });
      const why = await expectEverywhere(id, 'REVOKED');
      const { task } = await get<'PastTaskDocument'>(`/history/tasks/${id}`);
      expect([why.note, task.note]).toEqual(Array(2).fill('It expired before a worker started it.'));
    }
  }, 180_000);

  test('the history shows a job as PAUSED and then RESUMED, and a rerun task as PENDING immediately', async () => {
    const id = await api.manager.createJob('incidents.job', { queue: 'main@node' });
    await listed(id, 'STARTED');
    await api.manager.pauseJob(id);
    await expectEverywhere(id, 'PAUSED');
    await api.manager.resumeJob(id);
    const { resumed_as: next } = await expectEverywhere(id, 'RESUMED');
    await api.manager.cancelJob(next ?? '');
    await listed(next ?? '', 'REVOKED');

    const failed = await send('tasks.fail', 'main@node', ['no']);
    await until('the event', async () => (await app.history.get(failed))?.steps.length === 3);
    await app.control.pauseQueue('main@node', { timeout: 30 });
    await api.app.history.rerun(failed, { dryRun: true });
    const before = await app.history.get(failed);
    await api.app.history.rerun(failed);
    const { tasks } = await app.history.list({ search: failed });
    await app.control.resumeQueue('main@node', { timeout: 30 });
    expect([before, ...tasks]).toMatchObject([{ state: 'FAILURE' }, { state: 'PENDING' }]);
    await listed(failed, 'FAILURE');
  }, 180_000);

  test('a chord from Python shows the same graph from each of its tasks, while it hangs and afterwards', async () => {
    await Promise.all(
      LANGUAGES.map(async (language) => {
        const [queue, gate] = [`main@${language}`, closedGate()];
        const [done, runs, stuck, body] = ['done', 'runs', 'stuck', 'body'].map((part) => `${language}-${part}`) as [
          string,
          string,
          string,
          string,
        ];
        await sendChord(language, queue, [
          [done, 'tasks.echo', queue, ''],
          [runs, language === 'node' ? 'tasks.gated' : 'incidents.tracked', queue, gate.path],
          [stuck, 'tasks.echo', `later@${language}`, ''],
        ]);
        await listed(done, 'SUCCESS');
        await until('the part to run', () => gate.hasBegun());
        for (const graph of await Promise.all([done, runs, stuck, body].map(workflow))) {
          expect(graph.states).toEqual({
            [done]: 'SUCCESS',
            [runs]: 'STARTED!',
            [stuck]: 'PENDING!',
            [body]: 'unsent',
          });
          expect(graph).toMatchObject({
            chords: [{ body_id: body, size: 3, finished: 1, unidentified: 0 }],
            unknowns: [],
          });
          expect(graph.tasks.at(-1)?.after.toSorted()).toEqual([done, runs, stuck]);
        }
        expect(await celeriac('tasks', 'show', done)).toMatch(
          new RegExp(`has 1 of 3 parts[^]*! +${stuck} +PENDING`, 'u'),
        );
        gate.open();
        await app.control.addConsumer(`later@${language}`, { destination: [queue] });
        await listed(body, 'SUCCESS');
        for (const graph of await Promise.all([done, body].map(workflow))) {
          expect(graph.states).toEqual(Object.fromEntries([done, runs, stuck, body].map((id) => [id, 'SUCCESS'])));
          expect(graph.tasks.at(-1)?.after.toSorted()).toEqual([done, runs, stuck]);
        }
      }),
    );
  }, 180_000);

  test("a Python chord's graph names the settings that would supply its missing data, and a failed chord shows its error", async () => {
    const [queue, gate] = ['main@python', closedGate()];
    await sendChord('blind', queue, [
      ['blind-fails', 'tasks.fail', queue, 'declined'],
      ['blind-runs', 'tasks.gated', queue, gate.path],
    ]);
    await Promise.all([listed('blind-fails', 'FAILURE'), listed('blind-runs', 'STARTED')]);
    const graphs = await Promise.all(['blind-fails', 'blind-runs', 'blind-body'].map(workflow));
    expect(graphs[0]?.chords).toMatchObject([{ body_id: null, size: 2, finished: 1, unidentified: 1 }]);
    expect(graphs.map(({ unknowns }) => unknowns.map(({ setting }) => setting))).toEqual([
      ['task_track_started', 'task_acks_late'],
      ['task_track_started'],
      ['task_acks_late'],
    ]);
    gate.open();
    await until(
      'the page',
      async () => (await api.ask(keyOf('root'), 'GET', '/history/tasks/blind-body')).status === 200,
    );
    const exception = expect.stringMatching(/^ChordError.*blind-fails.*declined/u);
    expect((await get<'PastTaskDocument'>('/history/tasks/blind-body')).task).toMatchObject({
      state: 'FAILURE',
      exception,
    });
    expect(await get('/tasks/blind-body/why')).toMatchObject({ place: 'ended', task_state: 'FAILURE', exception });
    const failed = await workflow('blind-body');
    expect(failed.summary).toMatch(/^The workflow has failed at \S*blind-fails\S* \(FAILURE on \S+\)\.$/u);
    expect(failed.unknowns.map(({ setting }) => setting)).toEqual([null]);
    expect(failed.states).toEqual({
      'blind-fails': 'FAILURE!',
      'blind-runs': 'SUCCESS',
      'blind-body': 'unsent',
    });
  }, 180_000);

  test('a killed worker is reported as lost and a shut-down worker as stopped, also after the manager restarts', async () => {
    const orderly = await Promise.all(LANGUAGES.map((language) => start(language, 'orderly')));
    const gates = { node: [closedGate(), closedGate()], python: [closedGate(), closedGate()] } as const;
    await sendChord('dead', 'orderly@node', [['early-node', 'tasks.gated', 'main@node', gates.node[0].path]]);
    await send('tasks.gated', 'main@python', [gates.python[0].path], { taskId: 'early-python' });
    for (const language of LANGUAGES) {
      await send('incidents.late', `main@${language}`, [gates[language][1].path], { taskId: `late-${language}` });
      await Promise.all([listed(`early-${language}`, 'STARTED'), listed(`late-${language}`, 'STARTED')]);
    }
    await listed(await send('incidents.early-job', 'main@node', [], { taskId: 'lost-job' }), 'STARTED');
    await listed(await send('tasks.echo', 'main@python', [1], { taskId: 'later-python', countdown: 900 }), 'RECEIVED');
    const scheduled = async (): Promise<unknown> =>
      (await get<'WaitingTaskList'>('/waiting?search=later-python')).tasks;
    expect(await scheduled()).toMatchObject([{ is_in_worker: true, is_worker_lost: false }]);
    await Promise.all([...orderly.map((worker) => worker.stop()), workers.node.kill(), workers.python.kill()]);
    const killedAt = Date.now();
    // As a supervisor does, restart one of them at once under its name. It has not run the task that its name started.
    gates.node[1].open();
    await keepForFile(() => start('node'));

    await Promise.all(
      LANGUAGES.map(async (language) => {
        const why = await expectEverywhere(`early-${language}`, 'LOST');
        expect(why).toMatchObject({ place: 'unknown', worker: { name: `main@${language}`, is_alive: false } });
        expect(why.advice).toContain(`queues revoke early-${language}`);
      }),
    );
    await Promise.all([listed('late-node', 'SUCCESS'), listed('lost-job', 'FAILURE')]);
    // No worker fails the lost task during this test, however long it takes.
    await setGoneSince(app.broker, Date.now() / 1000 + 3600);
    const [late, chord] = await Promise.all([expectEverywhere('late-python', 'PENDING'), workflow('dead-body')]);
    expect(late).toMatchObject({ waits_for: { kind: 'recovery' }, worker: { name: 'main@python', is_alive: false } });
    await listed('later-python', 'PENDING');
    expect(await scheduled()).toMatchObject([{ state: 'scheduled', worker: 'main@python', is_worker_lost: true }]);
    expect(await celeriac('queues', 'tasks', '--search', 'later-python')).toContain('in main@python, which died');
    const { steps } = (await get<'PastTaskDocument'>('/history/tasks/late-python')).task;
    expect(steps.at(-1)).toMatchObject({ state: 'PENDING', is_derived: true });
    expect(chord.states).toEqual({ 'early-node': 'LOST!', 'dead-body': 'unsent' });

    await api.stop();
    api = await keepForFile(() => startJobApi(url));
    const departed = (await get<'DepartedWorkerList'>('/history/workers')).workers;
    const summaries = departed.map(({ name, language, status, is_back: isBack, tasks }) => [
      name,
      { language, status, isBack, tasks: Object.fromEntries(tasks.map(({ id, state }) => [id, state])) },
    ]);
    expect(Object.fromEntries(summaries)).toEqual({
      'main@node': {
        language: 'node',
        status: 'lost',
        isBack: true,
        tasks: { 'early-node': 'LOST', 'late-node': 'SUCCESS', 'lost-job': 'FAILURE' },
      },
      'main@python': {
        language: 'python',
        status: 'lost',
        isBack: false,
        tasks: { 'early-python': 'LOST', 'late-python': 'PENDING', 'later-python': 'PENDING' },
      },
      'orderly@node': { language: 'node', status: 'stopped', isBack: false, tasks: {} },
      'orderly@python': { language: 'python', status: 'stopped', isBack: false, tasks: {} },
    });
    const lost = departed.find(({ name }) => name === 'main@python');
    expect(Date.parse(lost?.since ?? '')).toBeLessThanOrEqual(killedAt + 1000);
    const named = async (): Promise<unknown[]> => {
      const [{ warnings }, list] = await Promise.all([
        get<'WarningList'>('/cluster/warnings'),
        get<'WorkerList'>('/cluster/workers'),
      ]);
      return [
        warnings.flatMap(({ kind, subject, cost }) => (kind === 'lost-worker' ? `${subject} ${cost}` : [])).sort(),
        list.workers.map(({ name, lost_since: since }) => [name, since]),
      ];
    };
    expect(await named()).toEqual([
      ['main@node loses', 'main@python loses'],
      [
        ['main@node', null],
        ['main@python', lost?.since],
      ],
    ]);
    const { warnings } = await get<'WarningList'>('/cluster/warnings');
    expect(warnings.map(({ summary }) => summary)).toContain(
      `Worker main@python died, and 1 task was lost. It was last seen at ${lost?.since}`,
    );
    expect(warnings.filter(({ kind }) => kind === 'hung-chord')).toMatchObject([
      {
        subject: 'early-node',
        summary: expect.stringMatching(/cannot finish, because its part tasks\.gated was lost/u),
      },
    ]);

    const rerun = async (body: object): Promise<Document<'RerunResult'>> =>
      (await api.ask(keyOf('root'), 'POST', '/history/rerun', body)).body as Document<'RerunResult'>;
    const reasons = async (body: object): Promise<string[]> => (await rerun(body)).refused.map(({ reason }) => reason);
    expect(await reasons({ ids: ['early-python'] })).toEqual([
      expect.stringMatching(/lost with its worker.*result_extended and task_track_started/u),
    ]);
    expect(await app.history.rerun('early-node', { dryRun: true })).toMatchObject({ taskName: 'tasks.gated' });
    expect(await reasons({ ids: ['lost-job'] })).toEqual([expect.stringMatching(/is a job, so restart it instead$/u)]);
    expect(await reasons({ ids: ['late-python'], args: [1] })).toEqual([expect.stringContaining('cannot be changed')]);
    // The held message itself is requeued, once, so that no copy is left for the visibility timeout.
    const both = await Promise.all([rerun({ ids: ['late-python'] }), rerun({ ids: ['late-python'] })]);
    expect(both.flatMap(({ sent }) => sent)).toHaveLength(1);
    expect(await app.broker.command('LLEN', 'main@python')).toBe(1);
    expect(String(await app.broker.command('HVALS', 'unacked'))).not.toContain('late-python');

    const dismiss = (user: 'vera' | 'root') => api.ask(keyOf(user), 'POST', `/history/workers/${lost?.id}/dismiss`, {});
    expect([(await dismiss('vera')).status, (await dismiss('root')).status, (await dismiss('root')).status]).toEqual([
      403, 200, 404,
    ]);
    expect(await named()).toEqual([['main@node loses'], [['main@node', null]]]);

    // The record of the run names the body, so its caller gets the failure although no part is left.
    await celeriac('queues', 'revoke', 'early-node');
    await expect(app.asyncResult('dead-body').get({ timeout: 30 })).rejects.toThrow(
      /early-node raised WorkerLostError/u,
    );
    await expectEverywhere('early-node', 'REVOKED');
  }, 240_000);

  test('a step that Python has marked as failed without running it cannot be rerun', async () => {
    const args = ['-E', '-n', 'extended@python', '-Q', 'extended', '-P', 'threads'];
    autoClose(
      await startPythonWorker({ broker: url }, { app: 'incidents_app', args, settings: { result_extended: true } }),
    );
    await python(
      { broker: url },
      `first = app.signature('tasks.fail', ['declined'], task_id='charge', queue='extended')
(first | echo.s().set(task_id='receipt')).apply_async()
print('null')`,
    );
    await listed('charge', 'FAILURE');
    await until('the later step', async () => (await app.asyncResult('receipt').state()) === 'FAILURE');
    await expect(app.history.rerun('receipt')).rejects.toThrow(/never ran.*See task charge,/u);
    expect(await app.history.rerun('charge', { dryRun: true })).toMatchObject({ taskName: 'tasks.fail' });
  }, 180_000);

  test('the history shows the final state of a task that finishes while no manager is running', async () => {
    const gate = closedGate();
    await listed(await send('tasks.echo', 'main@node', [0]), 'SUCCESS');
    const stored = await send('tasks.gated', 'main@node', [gate.path]);
    const resultless = await send('tasks.gated', 'main@node', [gate.path], { ignoreResult: true });
    await Promise.all([listed(stored, 'STARTED'), listed(resultless, 'STARTED')]);
    await api.stop();
    gate.open();
    await Promise.all([listed(stored, 'SUCCESS'), listed(resultless, 'UNKNOWN')]);
    expect(JSON.parse(await celeriac('tasks', 'show', stored, '--json'))).toMatchObject({
      state: 'SUCCESS',
      result: "'done'",
    });
    api = await keepForFile(() => startJobApi(url));
    expect((await expectEverywhere(resultless, 'UNKNOWN')).note).toContain('was not recorded');
  }, 180_000);
});
