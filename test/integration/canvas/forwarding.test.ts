/**
 * Values that a worker only passes on stay exactly as they were, while user code sees ordinary values. The tests read
 * the messages in the queue `python`, which no worker consumes. test/interop/canvas has the workflows with Python.
 */
import { beforeEach, expect, jest, test } from '@jest/globals';
import { Celeriac, chord, group, JobManager, registerSerializer, signals, type Signature } from '../../../src/index.ts';
import { headerValues } from '../../../src/canvas/follow-ups/join.ts';
import type { Settings } from '../../../src/config/config.ts';
import { bodyBytes, decodeEnvelope } from '../../../src/protocol/envelope.ts';
import { dumps, EncodedJson } from '../../../src/protocol/serializers/json.ts';
import { GroupResult } from '../../../src/results/group-result.ts';
import { sleep } from '../../../src/util/async/sleep.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const redis = useRedis();

const KNOWN = '[2.0, {"2024": 1.0, "7": 0}]';
const TEXT = '[2.0, {"2024": 1.0, "7": {"__type__": "money", "__value__": 3.0}}]';
const PLAIN = [2, { 2024: 1, 7: { __type__: 'money', __value__: 3 } }];

let app: Celeriac;
let log: string[];

function open(settings: Settings = {}): void {
  const url = redis.freshDb();
  log = [];
  app = autoClose(
    new Celeriac('forwarding', { brokerUrl: url, resultBackend: url, resultChordJoinTimeout: 60, ...settings }),
  );
  app.configure({ logger: keepingLogger(log) });
  app.task('step', () => 0);
}
beforeEach(() => open());

const s = (name: string, ...args: unknown[]): Signature => app.signature(name, { args });
const later = (): Signature => s('py.see', new EncodedJson(TEXT)).set({ queue: 'python', immutable: true });

async function forPython(): Promise<{ body: string; headers: Record<string, unknown> }> {
  await until('a message for Python', async () => (await app.broker.command('LLEN', 'python')) !== 0);
  const envelope = decodeEnvelope(String(await app.broker.command('RPOP', 'python')));
  return { body: bodyBytes(envelope).toString(), headers: envelope.headers };
}

test('the request, routers and publish signals show plain values, and the message keeps what a receiver adds', async () => {
  const seen: Record<string, unknown> = {};
  const router = (name: string, args: readonly unknown[]): undefined => void (seen[`router ${name}`] ??= args);
  open({ taskRoutes: [router] });
  app.task('look', { bind: true }, (task) => void (seen['request'] = task.request.chain?.[0]?.['args']));
  await s('look').pipe(later()).delay();
  for (const name of ['beforeTaskPublish', 'afterTaskPublish'] as const) {
    onCleanup(
      signals[name].connect(({ body }: { body: unknown }) => {
        const [args, kwargs] = body as [unknown, Record<string, unknown>];
        seen[name] = args;
        kwargs['tenant'] = 'a';
      }),
    );
  }
  await testWorker(app).start();
  const { body, headers } = await forPython();
  expect(body).toContain(`[[${TEXT}], {"tenant": "a"}, `);
  expect(headers['argsrepr']).toMatch(/^\[\[2\.0, \{'2024': 1\.0, /u);
  await until('the second signal', () => 'afterTaskPublish' in seen);
  for (const name of ['request', 'router py.see', 'beforeTaskPublish', 'afterTaskPublish'])
    expect(seen[name]).toStrictEqual([PLAIN]);
});

test('a custom serializer gets plain values', async () => {
  const seen: unknown[] = [];
  const encode = (value: unknown): string => String(seen.push(value));
  registerSerializer('seeing', { contentType: 'application/x-seeing', encode, decode: () => null });
  await testWorker(app).start();
  await s('step')
    .pipe(later().set({ serializer: 'seeing' }))
    .delay();
  await forPython();
  expect((seen[0] as unknown[])[0]).toStrictEqual([PLAIN]);
});

test('an errback that is called directly gets plain values, and is refused an unknown type', async () => {
  const seen: unknown[] = [];
  app.task('fail', () => Promise.reject(new Error('no')));
  app.task('errback', (request: { args: unknown }, _error: unknown, _traceback: unknown, value: unknown) => {
    seen.push([request.args, value]);
  });
  await testWorker(app).start();
  const body = s('py.see', new EncodedJson(TEXT));
  body
    .onError(s('errback', new EncodedJson(TEXT)))
    .onError(s('errback', new EncodedJson(KNOWN)))
    .onError(later());
  await chord([s('fail')], body).delay();
  expect((await forPython()).body).toContain(TEXT);
  expect(seen).toStrictEqual([[[PLAIN], [2, { 2024: 1, 7: 0 }]]]);
  expect(log.join()).toMatch(/Errback errback .*unknown __type__ "money"/u);
});

function lastOf(signature: Signature): Signature {
  const { tasks, body } = signature.kwargs as { tasks?: Signature[]; body?: Signature };
  const inner = body ?? tasks?.at(-1);
  return inner === undefined ? signature : lastOf(inner);
}

test('onReplace sees plain values, and its changes are sent', async () => {
  let seen: unknown;
  const onReplace = (_task: unknown, replacement: unknown): void => {
    const last = lastOf(replacement as Signature);
    seen = last.args;
    last.kwargs['tenant'] = 'a';
  };
  app.task('replace', { bind: true, onReplace }, (task) => task.replace(group(s('step'), s('step'))));
  await testWorker(app).start();
  await s('replace')
    .pipe(s('step').set({ immutable: true }))
    .pipe(later())
    .delay();
  expect((await forPython()).body).toContain(`[[${TEXT}], {"tenant": "a"}, `);
  expect(seen).toStrictEqual([PLAIN]);
});

test('a task that is added lazily to a chord shows a plain body, and sends it verbatim', async () => {
  let seen: unknown;
  app.task('add', { bind: true }, async (task) => {
    const added = (await task.addToChord(s('py.see').set({ queue: 'python' }), { lazy: true })) as Signature;
    seen = (added.options['chord'] as Signature).args;
    await added.delay();
  });
  await testWorker(app).start();
  await chord([s('add')], later()).delay();
  expect((await forPython()).body).toContain(TEXT);
  expect(seen).toStrictEqual([PLAIN]);
});

test('a retry keeps the arguments that its handler has not changed, also of a compressed message', async () => {
  app.task('retry', { bind: true }, (task, _kept: unknown, changed: number[], _named: number) => {
    changed[0] = 5;
    throw task.retry({ countdown: 0, queue: 'python' });
  });
  await testWorker(app).start();
  const [kept, changed, named] = [KNOWN, '[1.0]', '3.0'].map((text) => new EncodedJson(text));
  await app.sendTask('retry', { args: [kept, changed], kwargs: { _named: named }, compression: 'gzip' });
  expect((await forPython()).body).toContain(`[[${KNOWN}, [5]], {"_named": 3.0}, `);
});

test('a rerun with a changed keyword keeps the other arguments and the later tasks', async () => {
  app.task('fail', (_kept: unknown, _card: string) => Promise.reject(new Error('no')));
  const worker = testWorker(app);
  await worker.start();
  const call = { args: [new EncodedJson(KNOWN)], kwargs: { _card: 'old' }, link: later(), queue: 'python' };
  await app.control.addConsumer('python');
  const result = await app.sendTask('fail', call);
  await until('the failure', () => result.failed());
  await worker.stop();
  await app.history.rerun(result.id, { kwargs: { _card: 'new' } });
  const { body } = await forPython();
  expect(body).toContain(`[[${KNOWN}], {"_card": "new"}, `);
  expect(body).toContain(TEXT);
});

test('a job that is paused and resumed keeps its later tasks', async () => {
  const started = Promise.withResolvers<undefined>();
  app.task('job', { job: true, bind: true }, async (task) => {
    started.resolve(undefined);
    // The resumed job has another id.
    for (let count = 0; task.request.id === 'job'; count += 1) await task.step(`wait ${count}`, () => sleep(20));
  });
  await testWorker(app).start();
  await s('job').set({ taskId: 'job' }).pipe(later()).delay();
  await started.promise;
  const manager = autoClose(new JobManager(app));
  await manager.pauseJob('job');
  await until('the job to stop', async () => (await manager.getJob('job')).state === 'PAUSED');
  await manager.resumeJob('job');
  expect((await forPython()).body).toContain(TEXT);
});

test('celery.chord_unlock keeps its body across a retry, and passes the stored results on', async () => {
  const backend = await app.backend();
  await testWorker(app).start();
  const body = s('py.see', new EncodedJson(TEXT)).set({ queue: 'python' });
  const result = [
    [['a', null], null],
    [['nested', null], [[['b', null], null]]],
  ];
  await app.sendTask('celery.chord_unlock', { args: ['group', body], kwargs: { interval: 0.05, result } });
  await until('a retry', () => log.some((line) => line.includes('retry')));
  for (const taskId of ['a', 'b']) await backend.store({ taskId, state: 'SUCCESS', result: new EncodedJson(TEXT) });
  expect((await forPython()).body).toContain(`[[[${TEXT}, [${TEXT}]], ${TEXT}], {}, `);
});

test('celery.chunks passes its items on', async () => {
  open({ taskRoutes: { 'celery.starmap': 'python', 'py.see': 'python' } });
  await testWorker(app).start();
  await app.sendTask('celery.chunks', { kwargs: { task: s('py.see'), it: [new EncodedJson(TEXT)], n: 1 } });
  expect((await forPython()).body).toContain(TEXT);
});

test("a nested header's result that is stored after its task was counted is passed on", async () => {
  const backend = await app.backend();
  const header = new GroupResult('group', [app.asyncResult('late')], app.canvas.results);
  const wait = jest.spyOn(backend, 'wait');
  const values = headerValues(header, app);
  await until('the wait', () => wait.mock.calls.length > 0);
  await backend.store({ taskId: 'late', state: 'SUCCESS', result: new EncodedJson(TEXT) });
  expect(dumps(await values)).toBe(`[${TEXT}]`);
});
