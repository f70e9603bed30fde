/** A step that a Python worker sends still continues the unique task that its canvas has replaced. */
import { beforeAll, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import type { AnySignature } from '../../../src/canvas/signature.ts';
import { Celeriac, chain, chord, group, type TaskContext } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startPythonWorker } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
let app: Celeriac;
const actions = new Map<string, (task: TaskContext) => unknown>();

beforeAll(async () => {
  const url = server.freshDb();
  app = autoClose(new Celeriac('unique', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger([]) });
  app.task(
    'import',
    { bind: true, params: ['key', 'note'], unique: { by: 'key', onDuplicate: 'after' } },
    (task: TaskContext, _key: string, note: string) => actions.get(note)?.(task) ?? note,
  );
  app.task(
    'shared',
    { bind: true, params: ['note'], unique: { by: [], onDuplicate: 'join' } },
    (task: TaskContext, note: string) => actions.get(note)?.(task) ?? note,
  );
  autoClose(await startTestWorker(app, { concurrency: 4 }));
  await startPythonWorker({ broker: url }, { args: ['-P', 'solo', '-Q', 'python'] });
}, 120_000);

const inPython = () => app.signature('tasks.echo', { args: [1], immutable: true }).set({ queue: 'python' });

test.each<[string, (step: AnySignature) => AnySignature]>([
  ['the next step of a chain', (step) => chain(inPython(), step)],
  ['a member of a group', (step) => chain(inPython(), group([step, inPython()]))],
  ['the body of a chord', (step) => chord([inPython(), inPython()], step)],
])("a unique task's continuation that Python sends as %s does not displace a newer call", async (key, around) => {
  const call = (note: string) => app.signature('import', { args: [key, note], immutable: true });
  const [started, gate] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()];
  actions.set('first', async (task) => {
    started.resolve(undefined);
    await gate.promise;
    return task.replace(chain(around(call('step')), app.signature('tasks.echo').set({ queue: 'python' })));
  });
  const first = await call('first').applyAsync();
  await started.promise;
  // The newer call stays in a queue whose worker is busy, until the canvas has finished.
  const queue = `busy ${key}`;
  await app.broker.command('ZADD', new BrokerKeys().consumers(queue), 1e11, 'worker');
  const newer = await call('newer').applyAsync({ queue });
  gate.resolve(undefined);
  expect([await first.get({ timeout: 60 })].flat()).toContain('step');
  await app.control.addConsumer(queue, { reply: true, limit: 1, timeout: 60 });
  expect(await newer.get({ timeout: 60 })).toBe('newer');
});

test("with onDuplicate 'join', a duplicate call never gets the result of an intermediate canvas step", async () => {
  const call = (note: string) => app.signature('shared', { args: [note], immutable: true });
  /** Sends a call while the run with the note `during` holds the key, and then lets that run do `action`. */
  const sendDuring = (during: string, note: string, action: (task: TaskContext) => unknown) => {
    const sent = Promise.withResolvers<string>();
    actions.set(during, async (task) => {
      const { id } = await call(note).applyAsync();
      await until('the call to wait', async () => (await app.why(id)).waitsFor?.kind === 'unique');
      sent.resolve(id);
      return action(task);
    });
    return sent.promise.then((id) => app.asyncResult(id).get({ timeout: 60 }));
  };
  const echo = app.signature('tasks.echo', { args: ['whole'], immutable: true }).set({ queue: 'python' });
  const outcomes = [
    sendDuring('all', 'early', (task) => task.replace(chain(inPython(), call('part'), echo))),
    sendDuring('part', 'late', () => 'part'),
  ];
  await call('all').applyAsync();
  expect(await Promise.all(outcomes)).toEqual(['whole', 'late']);
});
