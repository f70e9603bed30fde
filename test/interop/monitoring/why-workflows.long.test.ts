/** `why` for the unsent tasks of workflows, and `inspect limits`, with workers of both languages. */
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { isDeepStrictEqual, promisify } from 'node:util';
import { beforeAll, describe, expect, test } from '@jest/globals';
import { Celeriac, chain, chord, type TaskPlace, type Whereabouts } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startJobApi } from '../../support/job-api.ts';
import { findPython, startPythonWorker, startWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

type Step = readonly [name: string, place: TaskPlace, options?: object];

const root = join(import.meta.dirname, '..', '..', '..');
const ON_PYTHON = { queue: 'python' };
const NAMES_PYTHON = /a later step of a chain or chord.* a Python worker/u;

(findPython() === undefined ? describe.skip : describe)('with workers of both languages', () => {
  const server = useRedis();
  let url: string;
  let app: Celeriac;

  beforeAll(async () => {
    url = server.freshDb();
    app = autoClose(new Celeriac('workflows', { brokerUrl: url, resultBackend: url }));
    const module = join(root, 'test', 'fixtures', 'apps', 'replacing.mjs');
    const args = ['-E', '-n', 'w@python', '-Q', 'python', '-P', 'threads', '-c', '20'];
    await Promise.all([
      startWorker({ broker: url }, { app: module, args: ['-E', '-n', 'w@node', '-c', '50'] }),
      startPythonWorker({ broker: url }, { app: 'incidents_app', args }),
    ]);
  }, 180_000);

  const why = (id: string): Promise<Whereabouts> => app.why(id, { timeout: 30 });
  const reaches = (id: string, place: TaskPlace): Promise<void> =>
    until(`${id} to be ${place}`, async () => (await why(id)).place === place, 60_000);

  /** Sends a task that replaces itself, and returns once the steps are in their places. Steps of one name may swap. */
  async function replaced(shape: string, gate: string, steps: readonly Step[]) {
    const ids = steps.map(() => randomUUID());
    const signatures = steps.map(([name, , options], i) => [name, { taskId: ids[i], ...options }]);
    const { id } = await app.sendTask('replacing.unique', { args: [randomUUID(), gate, shape, signatures] });
    const wanted = steps.map(([name, place]) => `${name} ${place}`).toSorted();
    let answers: Whereabouts[] = [];
    const areInPlace = async (): Promise<boolean> => {
      answers = await Promise.all(ids.map(why));
      return isDeepStrictEqual(answers.map(({ taskName, place }) => `${taskName} ${place}`).toSorted(), wanted);
    };
    await until('the steps to be in their places', areInPlace, 60_000).catch((error: unknown) => {
      throw new Error(answers.map(({ summary }) => summary).join('\n'), { cause: error });
    });
    const parts = answers.map(({ taskId, place }) => ({ taskId, place }));
    await until('the replaced run to end', async () => (await why(id)).place !== 'running', 60_000);
    return { id, parts };
  }

  async function expectPartsInEveryPlace(shape: string): Promise<void> {
    const gate = closedGate();
    const { id, parts } = await replaced(shape, gate.path, [
      ['replacing.unique', 'running'],
      ['replacing.unique', 'limited'],
      ['replacing.limited', 'running'],
      ['replacing.limited', 'limited'],
      ['replacing.plain', 'queued', { queue: 'nobody' }],
      ['replacing.plain', 'scheduled', { countdown: 3600 }],
      ['incidents.late', 'running', ON_PYTHON],
      ['incidents.tracked', 'running', ON_PYTHON],
    ]);
    const { waitsFor: first } = await why(id);
    const { waitsFor } = await why(first?.kind === 'task' ? first.taskId : id);
    expect(waitsFor).toMatchObject({ kind: 'chord', size: parts.length, ended: 0 });
    const missing = waitsFor?.kind === 'chord' ? waitsFor.missing : [];
    expect(new Set(missing.map(({ taskId, place }) => ({ taskId, place })))).toEqual(new Set(parts));
    const { chords } = await app.history.workflow(id);
    expect(chords).toMatchObject([{ size: parts.length, unidentified: 0 }]);
    gate.open();
  }

  test.each(['group', 'chord', 'chord with a chain as its body'])(
    'app.why lists the running and waiting subtasks of a task that replaced itself with a %s',
    expectPartsInEveryPlace,
    120_000,
  );

  test('app.why finds the Python step that a chain waits for if it has acks_late, and otherwise suggests that possibility', async () => {
    const gate = closedGate();
    const after = async (name: string): Promise<Whereabouts> => {
      const step = app.signature(name, { args: [gate.path], taskId: name, ...ON_PYTHON });
      const { id } = await chain(step, app.signature('tasks.echo')).applyAsync();
      await reaches(name, 'running');
      return why(id);
    };
    const waitsFor = { kind: 'task', taskId: 'incidents.late' };
    expect(await after('incidents.late')).toMatchObject({ place: 'scheduled', waitsFor });
    expect(await after('tasks.gated')).toMatchObject({ place: 'unknown', advice: expect.stringMatching(NAMES_PYTHON) });
    gate.open();
  }, 120_000);

  test("app.why does not report a chord's header task as lost while Python runs it untracked", async () => {
    const gate = closedGate();
    const part = app.signature('tasks.gated', { args: [gate.path], taskId: 'untraced', ...ON_PYTHON });
    const { parent } = await chord([part], app.signature('tasks.echo')).applyAsync();
    await reaches('untraced', 'running');
    expect(await why(parent?.id ?? '')).toMatchObject({
      summary: expect.stringContaining('waits for 1 part that cannot be found'),
      advice: expect.stringMatching(/celeriac inspect active.*repeats all of its parts/u),
    });
    gate.open();
  }, 120_000);

  test('inspect limits says that a Python worker does not know the command', async () => {
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('CELERIAC_TEST_')));
    const main = [join(root, 'dist', 'cli', 'main.js'), '-b', url, 'inspect', 'limits', '-d', 'w@python', '-t', '60'];
    const inspect = async (...args: string[]): Promise<string> =>
      (await promisify(execFile)(process.execPath, [...main, ...args], { env })).stdout;
    expect(await inspect()).toContain('w@python: UNSUPPORTED\n    This worker does not know the command "limits".\n');
    expect(JSON.parse(await inspect('--json'))).toEqual({ 'w@python': { error: "KeyError('limits')" } });
  }, 120_000);

  describe('while a manager records the history', () => {
    beforeAll(async () => {
      await startJobApi(url);
      const isRecording = async (): Promise<boolean> => {
        await (await app.sendTask('tasks.echo', { args: [0] })).get({ timeout: 60 });
        return (await app.history.list({ state: 'SUCCESS' })).tasks.some(({ name }) => name === 'tasks.echo');
      };
      await until('the manager to record', isRecording, 60_000);
    }, 180_000);

    test(
      'app.why lists the running and waiting subtasks of a replaced task',
      () => expectPartsInEveryPlace('chord'),
      120_000,
    );

    test('app.why names the Python task whose failure the rest of its chain has inherited', async () => {
      const first = app.signature('tasks.fail', { args: ['once'], taskId: 'fails-first', ...ON_PYTHON });
      const { id } = await chain(first, app.signature('tasks.echo')).applyAsync();
      await until('the failure to be found', async () => (await why(id)).blockedBy !== undefined, 60_000);
      expect((await why(id)).blockedBy).toMatchObject({
        taskId: 'fails-first',
        taskName: 'tasks.fail',
        state: 'FAILURE',
      });
      expect(await why('fails-first')).not.toHaveProperty('blockedBy');
    }, 120_000);

    test('app.why suggests that a replaced task may be waiting for a Python step', async () => {
      const gate = closedGate();
      const { id } = await replaced('chain', gate.path, [['tasks.gated', 'running', ON_PYTHON]]);
      await until('the run to be recorded', async () => (await why(id)).taskState === 'IGNORED', 60_000);
      expect((await why(id)).advice).toMatch(NAMES_PYTHON);
      gate.open();
    }, 120_000);
  });
});
