/** Unique tasks that continue (retry, replace, resume) or are repeated (rerun, restart), in every mode. */
import { afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import {
  Celeriac,
  chain,
  chord,
  group,
  Ignore,
  JobManager,
  type AsyncResult,
  type TaskContext,
} from '../../../../src/index.ts';
import type { AnySignature } from '../../../../src/canvas/signature.ts';
import type { PlaceSettings } from '../../../../src/broker/places/place.ts';
import { Uniques } from '../../../../src/features/admission/unique/uniques.ts';
import { startTestWorker, type TestWorker } from '../../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { admissionKeys } from '../../../../src/features/admission/keys.ts';

const MODES = ['skip', 'join', 'after'] as const;
const UNTILS = ['done', 'started'] as const;
const keys = new BrokerKeys();

const server = useRedis();
let app: Celeriac;
let manager: JobManager;
let worker: TestWorker;
let runs: string[] = [];
const gates = new Map<string, PromiseWithResolvers<undefined>>();
/** The action that a run performs after its gate opens, keyed by its note. Each action is used once. */
const actions = new Map<string, (task: TaskContext) => unknown>();
/** Each test has its own key, because Redis remembers the last holder. */
let key = '';

async function work(task: TaskContext, _key: string, note: string): Promise<unknown> {
  runs.push(note);
  await gates.get(note)?.promise;
  const action = actions.get(note);
  actions.delete(note);
  return action === undefined ? note : action(task);
}

beforeAll(async () => {
  const url = server.freshDb();
  app = autoClose(new Celeriac('unique', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger([]) });
  manager = autoClose(new JobManager(app));
  const options = { bind: true, params: ['key', 'note'] } as const;
  for (const onDuplicate of MODES) {
    for (const end of UNTILS) {
      const unique = { by: 'key', onDuplicate, until: end };
      app.task(`${onDuplicate}.${end}`, { ...options, unique }, work);
      app.task(`job.${onDuplicate}.${end}`, { ...options, unique, job: true }, work);
    }
  }
  const limits = { by: 'key', concurrency: 1, keepOrder: true };
  app.task('after.ordered', { ...options, limits, unique: { by: 'key', onDuplicate: 'after' } }, work);
  app.task('plain', options, work);
  app.task('echo', (value: unknown) => value);
  worker = autoClose(await startTestWorker(app, { concurrency: 10 }));
  key = 'first';
});
afterEach(async () => {
  for (const gate of gates.values()) gate.resolve(undefined);
  await until('no key and no waiter to be left', async () => {
    const left = (await app.broker.command('KEYS', `${keys.own}*-unique:*`)) as string[];
    return left.length === 0 && (await app.broker.command('EXISTS', admissionKeys.uniques(keys), keys.unacked)) === 0;
  });
  // A task without a key may still be queued, or acknowledged and about to start.
  await worker.idle();
  gates.clear();
  actions.clear();
  [runs, key] = [[], `${key}+`];
});

const call = (task: string, note: string, ownKey = key) =>
  app.signature(task, { args: [ownKey, note], immutable: true });
const send = (task: string, note: string, options = {}) => call(task, note).applyAsync(options);
const outcome = (sent: AsyncResult): Promise<unknown> =>
  sent.get({ timeout: 60 }).catch((error: unknown) => (error as Error).message.replace(/^Error: /u, ''));
const close = (...notes: string[]): void => {
  for (const note of notes) gates.set(note, Promise.withResolvers());
};
const open = (note: string): void => gates.get(note)?.resolve(undefined);
const started = (note: string): Promise<unknown> => until(`${note} to start`, () => runs.includes(note));
const parked = (count: number): Promise<unknown> =>
  until(`${count} to be parked`, async () => (await app.broker.command('ZCARD', keys.parked('celery'))) === count);
const keyIsFree = (task: string): Promise<unknown> =>
  until(
    'the key to be free',
    async () => (await app.broker.command('HEXISTS', admissionKeys.uniques(keys), `${task}:${key}`)) === 0,
  );
const fails = (): never => {
  throw new Error('declined');
};

/** Sends a call to a queue from which no worker takes it until `leaveBusyQueue` is called. */
async function sendToBusyQueue(task: string, note: string): Promise<AsyncResult> {
  await app.broker.command('ZADD', keys.consumers('busy'), 1e11, 'worker');
  return send(task, note, { queue: 'busy' });
}

const leaveBusyQueue = (): Promise<unknown> => app.broker.command('RPOPLPUSH', 'busy', 'celery');

/** Sends a call that blocks until its gate is opened, and then performs `action`. */
async function running(task: string, note: string, action?: (task: TaskContext) => unknown): Promise<AsyncResult> {
  close(note);
  if (action !== undefined) actions.set(note, action);
  const sent = await send(task, note);
  await started(note);
  return sent;
}

/** Ways for a task to continue under its own key. The next run has the note `next`. */
const WITH_SAME_KEY = {
  retry: () => (task: TaskContext) => {
    throw task.retry({ args: [key, 'next'], countdown: 0 });
  },
  replacement: (name: string) => (task: TaskContext) => task.replace(call(name, 'next')),
};

describe.each(Object.entries(WITH_SAME_KEY))('a %s of a unique task with the same key', (_, continuing) => {
  test.each([
    ['skip', 'duplicate', 'duplicate', ['first', 'next']],
    ['join', 'next', 'next', ['first', 'next']],
    ['after', 'duplicate', 'late', ['first', 'next', 'late']],
  ])('keeps the key ahead of waiting calls (onDuplicate: %s)', async (mode, ofEarly, ofLate, expected) => {
    const name = `${mode}.done`;
    close('next');
    const first = await running(name, 'first', continuing(name));
    const early = await send(name, 'early');
    await (mode === 'skip' ? outcome(early) : parked(1));
    open('first');
    await started('next');
    const late = await send(name, 'late');
    await (mode === 'join' ? parked(2) : outcome(mode === 'skip' ? late : early));
    open('next');
    expect([await Promise.all([first, early, late].map(outcome)), runs]).toEqual([['next', ofEarly, ofLate], expected]);
  });

  test.each(MODES)('runs although a newer call holds the key (onDuplicate: %s, until: started)', async (mode) => {
    const name = `${mode}.started`;
    const first = await running(name, 'first', continuing(name));
    const newer = await send(name, 'newer', { countdown: 3600 });
    await parked(1);
    open('first');
    expect([await outcome(first), runs]).toEqual(['next', ['first', 'next']]);
    await newer.revoke();
  });

  test('runs although a newer call has succeeded (onDuplicate: after, until: started)', async () => {
    const name = 'after.started';
    const first = await running(name, 'first', continuing(name));
    expect(await outcome(await send(name, 'newer'))).toBe('newer');
    open('first');
    expect([await outcome(first), runs]).toEqual(['next', ['first', 'newer', 'next']]);
  });

  test("triggers the task's chain, chord and callback once, with the final result", async () => {
    actions.set('first', continuing('skip.done'));
    const part = call('skip.done', 'first');
    part.link(call('plain', 'callback'));
    const sent = await chord([chain(part, app.signature('echo'))], app.signature('echo')).applyAsync();
    expect(await outcome(sent)).toEqual(['next']);
    await started('callback');
    expect(runs).toEqual(['first', 'next', 'callback']);
  });
});

/** Replacements that do not inherit the key. Each ends with a run that has the note `last`, and has this result. */
const REPLACEMENTS: Record<string, [(name: string) => AnySignature, unknown]> = {
  'another task': [() => call('plain', 'last'), 'last'],
  'another key': [(name) => call(name, 'last', `other ${key}`), 'last'],
  'a chain': [() => chain(call('plain', 'step'), call('plain', 'last')), 'last'],
  'a group': [() => group([call('plain', 'step'), call('plain', 'last')]), ['step', 'last']],
  'a chain that begins with its own key': [(name) => chain(call(name, 'step'), call('plain', 'last')), 'last'],
  'a group with its own key': [(name) => group([call(name, 'step'), call('plain', 'last')]), ['step', 'last']],
};

describe.each(Object.entries(REPLACEMENTS))('a unique task that is replaced by %s', (_, [replacement, result]) => {
  test.each(UNTILS)(
    'passes its outcome to the duplicate calls that wait for it, and releases its key (until: %s)',
    async (end) => {
      const name = `join.${end}`;
      close('first', 'last');
      actions.set('first', (task) => task.replace(replacement(name)));
      const first = await sendToBusyQueue(name, 'first');
      const joined = await chain(call(name, 'joined'), app.signature('echo')).applyAsync();
      await parked(1);
      await leaveBusyQueue();
      open('first');
      await started('last');
      await keyIsFree(name);
      actions.set('later', () => 'own');
      await outcome(await send(name, 'later'));
      open('last');
      expect([await outcome(first), await outcome(joined)]).toEqual([result, result]);
      expect(runs).not.toContain('joined');
    },
  );

  test.each(['skip', 'after'])(
    'is not rejected as its own duplicate, and a second call is handled normally (onDuplicate: %s)',
    async (mode) => {
      const name = `${mode}.done`;
      const first = await running(name, 'first', (task) => task.replace(replacement(name)));
      const second = await send(name, 'second');
      await (mode === 'skip' ? outcome(second) : parked(1));
      open('first');
      expect([await outcome(first), await outcome(second)]).toEqual([result, mode === 'skip' ? 'duplicate' : 'second']);
    },
  );
});

const plain = (note: string) => call('plain', note);

/** Returns a task that replaces itself in turn. */
function replacedBy(signature: AnySignature): AnySignature {
  actions.set('inner', (task) => task.replace(signature));
  return plain('inner');
}

/** Canvases around a step that has the key of the task that they replace. */
const AROUND_STEP: Record<string, (step: AnySignature) => AnySignature> = {
  'the first step of a chain': (step) => chain(step, plain('a')),
  'a middle step of a chain': (step) => chain(plain('a'), step, plain('b')),
  'the last step of a chain': (step) => chain(plain('a'), step),
  'a member of a group': (step) => group([plain('a'), step]),
  'a member of a group that has headers': (step) => group([plain('a'), step]).set({ headers: { tenant: 7 } }),
  'a part of a chord': (step) => chord([step, plain('a')], plain('b')),
  'the body of a chord': (step) => chord([plain('a'), plain('b')], step),
  'a step of a chain in a chord': (step) => chord([chain(plain('a'), step), plain('b')], plain('c')),
  'a callback of a step': (step) => chain(plain('a').set({ link: step }), plain('b')),
  'a step of a second replacement': (step) => chain(replacedBy(chain(plain('a'), step)), plain('b')),
};

describe.each(Object.entries(AROUND_STEP))(
  '%s that has the same unique key as the task that its canvas replaces',
  (_, around) => {
    test('does not supersede a call that is still queued (onDuplicate: after)', async () => {
      const name = 'after.done';
      const first = await running(name, 'first', (task) => task.replace(around(call(name, 'step'))));
      const newer = await sendToBusyQueue(name, 'newer');
      open('first');
      await Promise.all([first.get({ timeout: 60 }), started('step')]);
      await leaveBusyQueue();
      expect(await outcome(newer)).toBe('newer');
    });

    test.each([...MODES.map((mode) => `${mode}.done`), 'after.ordered'])(
      "waits for the key's holder, and gets the key next (task %s)",
      async (name) => {
        close('before');
        actions.set('first', (task) => task.replace(chain(plain('before'), around(call(name, 'step')))));
        const first = await send(name, 'first');
        await Promise.all([started('before'), keyIsFree(name)]);
        await running(name, 'holder');
        const newer = await send(name, 'newer');
        const isSkipped = name === 'skip.done';
        await (isSkipped ? outcome(newer) : parked(1));
        close('step');
        open('before');
        await parked(isSkipped ? 1 : 2);
        open('holder');
        await started('step');
        if (name.startsWith('after')) expect(runs).not.toContain('newer');
        else expect(await outcome(newer)).toBe(isSkipped ? 'duplicate' : 'holder');
        open('step');
        await first.get({ timeout: 60 });
        if (name.startsWith('after')) expect(await outcome(newer)).toBe('newer');
      },
    );
  },
);

describe('a canvas that replaces a unique task', () => {
  test.each(MODES)(
    'runs its step although a newer call holds the key (onDuplicate: %s, until: started)',
    async (mode) => {
      const name = `${mode}.started`;
      const first = await running(name, 'first', (task) => task.replace(chain(plain('a'), call(name, 'step'))));
      const newer = await send(name, 'newer', { countdown: 3600 });
      await parked(1);
      open('first');
      expect([await outcome(first), await newer.state()]).toEqual(['step', 'PENDING']);
      await newer.revoke();
    },
  );

  test.each(MODES)("runs every step that has the task's key (onDuplicate: %s)", async (mode) => {
    const name = `${mode}.done`;
    const notes = ['a', 'b', 'c', 'd'];
    const steps = group(notes.map((note) => call(name, note)));
    actions.set('first', (task) => task.replace(chain(plain('before'), steps)));
    expect(await outcome(await send(name, 'first'))).toEqual(notes);
  });

  test('does not supersede a newer call when a step retries', async () => {
    const name = 'after.done';
    actions.set('step', WITH_SAME_KEY.retry());
    const first = await running(name, 'first', (task) => task.replace(chain(plain('a'), call(name, 'step'))));
    const newer = await sendToBusyQueue(name, 'newer');
    open('first');
    expect(await outcome(first)).toBe('next');
    await leaveBusyQueue();
    expect(await outcome(newer)).toBe('newer');
  });

  test('lets the waiting call have the key if its step is revoked', async () => {
    const name = 'after.done';
    const step = call(name, 'step').set({ taskId: `step ${key}` });
    close('before');
    actions.set('first', (task) => task.replace(chain(plain('before'), step, plain('last'))));
    await send(name, 'first');
    await Promise.all([started('before'), keyIsFree(name)]);
    await running(name, 'holder');
    const newer = await send(name, 'newer');
    open('before');
    await parked(2);
    await app.asyncResult(`step ${key}`).revoke();
    await parked(1);
    open('holder');
    expect([await outcome(newer), runs]).toEqual(['newer', ['first', 'before', 'holder', 'newer']]);
  });

  test('does not exempt a step with a different key from the duplicate check', async () => {
    const other = call('skip.done', 'other', `other ${key}`);
    close('other');
    await other.applyAsync();
    actions.set('first', (task) => task.replace(chain(plain('a'), other)));
    expect(await outcome(await send('skip.done', 'first'))).toBe('duplicate');
  });

  test('does not exempt the rest of the outer chain from the duplicate check', async () => {
    const name = 'skip.done';
    close('before');
    actions.set('first', (task) => task.replace(chain(plain('before'), plain('a'))));
    const rest = await chain(call(name, 'first'), call(name, 'rest')).applyAsync();
    await Promise.all([started('before'), keyIsFree(name)]);
    await running(name, 'holder');
    open('before');
    expect(await outcome(rest)).toBe('duplicate');
  });

  test("does not change the caller's signatures", async () => {
    const canvas = chain(plain('a'), group([chord([plain('b')], plain('c')), plain('d').set({ link: plain('e') })]));
    const before = JSON.stringify(canvas);
    actions.set('first', (task) => task.replace(canvas));
    await (await send('after.done', 'first')).get({ timeout: 60 });
    await started('e');
    expect(JSON.stringify(canvas)).toBe(before);
  });
});

test.each([
  ['fails', () => chain(call('plain', 'step'), call('plain', 'last')), 'declined'],
  ['ignores its result', () => call('plain', 'last').set({ ignoreResult: true }), 'duplicate'],
  [
    'ends with a task that ignores its result',
    () => chain(call('plain', 'a'), call('plain', 'b').set({ ignoreResult: true })),
    'duplicate',
  ],
])(
  "duplicate calls that share a unique task's result do not wait forever for a replacement task that %s",
  async (_, replacement, expected) => {
    actions.set('step', fails);
    await running('join.done', 'first', (task) => task.replace(replacement()));
    const joined = await send('join.done', 'joined');
    await parked(1);
    open('first');
    expect(await outcome(joined)).toBe(expected);
  },
);

/** Canvases whose last step has the key, and so does an earlier one. */
const ENDING_WITH_KEY: Record<string, (step: AnySignature, last: AnySignature) => AnySignature> = {
  'a chain': (step, last) => chain(step, last),
  'a chain that begins with another task': (step, last) => chain(plain('a'), step, last),
  'a chord': (step, last) => chord([step, plain('a')], last),
  'a second replacement': (step, last) => chain(plain('a'), replacedBy(chain(step, last))),
};

/** Makes the waiting calls check their key now, and waits until they have. */
async function recheck(): Promise<void> {
  const tags = (await app.broker.command('ZRANGE', keys.parked('celery'), 0, -1)) as string[];
  const awaited = tags.map((tag) => `${keys.own}awaited-unique:${tag}`);
  for (const name of awaited) await app.broker.command('PERSIST', name);
  await new Uniques(app.broker, { keys } as PlaceSettings).wake(`join.done:${key}`);
  for (const name of awaited) await until('a check', async () => (await app.broker.command('TTL', name)) !== -1);
}

describe.each(Object.entries(ENDING_WITH_KEY))(
  'a duplicate call that waits for the result of a unique task that is replaced by %s',
  (_, canvas) => {
    test.each(['last', 'declined'])('gets the outcome of the last step: %s', async (expected) => {
      const name = 'join.done';
      close('last');
      if (expected === 'declined') actions.set('last', fails);
      const first = await running(name, 'first', (task) =>
        task.replace(canvas(call(name, 'step'), call(name, 'last'))),
      );
      const joined = await send(name, 'joined');
      await parked(1);
      open('first');
      await started('last');
      await recheck();
      open('last');
      expect([await outcome(first), await outcome(joined)]).toEqual([expected, expected]);
    });
  },
);

describe("with onDuplicate 'join', a canvas that replaces a unique task", () => {
  const name = 'join.done';

  test('passes its outcome to a duplicate call that arrives after the first step', async () => {
    close('last');
    await running(name, 'first', (task) => task.replace(chain(call(name, 'step'), plain('last'))));
    const late = await sendToBusyQueue(name, 'late');
    open('first');
    await started('last');
    await leaveBusyQueue();
    await until('the call to arrive', async () => (await late.ready()) || (await app.why(late.id)).place === 'limited');
    open('last');
    expect(await outcome(late)).toBe('last');
  });

  test('passes its own outcome to a waiting duplicate call, even if another call runs between its steps', async () => {
    close('between', 'last');
    await running(name, 'first', (task) => task.replace(chain(plain('between'), call(name, 'last'))));
    const joined = await send(name, 'joined');
    await parked(1);
    open('first');
    await Promise.all([started('between'), keyIsFree(name)]);
    expect(await outcome(await send(name, 'other'))).toBe('other');
    open('between');
    await started('last');
    await recheck();
    const later = await send(name, 'later');
    await until('the call to join', async () => (await app.why(later.id)).waitsFor?.kind === 'unique');
    open('last');
    expect([await outcome(joined), await outcome(later)]).toEqual(['last', 'last']);
  });

  test.each<[string, (task: TaskContext) => unknown]>([
    ['ends', () => 'step'],
    ['retries', WITH_SAME_KEY.retry()],
    ['is replaced by one task', WITH_SAME_KEY.replacement(name)],
    ['is replaced by a canvas', (task) => task.replace(chain(plain('a'), call(name, 'next')))],
  ])('does not let a new call take the result of an intermediate step that %s', async (_, action) => {
    close('step');
    actions.set('step', action);
    actions.set('first', (task) => task.replace(chain(call(name, 'step'), plain('last'))));
    const first = await send(name, 'first');
    await started('step');
    const newer = await send(name, 'newer');
    await parked(1);
    open('step');
    expect([await outcome(first), await outcome(newer)]).toEqual(['last', 'newer']);
  });

  test.each(UNTILS)(
    'does not let a new call take the result of an intermediate step that is still queued (until: %s)',
    async (end) => {
      const task = `join.${end}`;
      close('before');
      await app.broker.command('ZADD', keys.consumers('busy'), 1e11, 'worker');
      const step = call(task, 'step').set({ queue: 'busy' });
      actions.set('first', (context) => context.replace(chain(plain('before'), step, plain('last'))));
      const first = await send(task, 'first');
      await Promise.all([started('before'), keyIsFree(task)]);
      open('before');
      await until('the step to be sent', async () => (await app.broker.command('LLEN', 'busy')) === 1);
      const newer = await send(task, 'newer');
      await parked(1);
      await leaveBusyQueue();
      expect([await outcome(first), await outcome(newer)]).toEqual(['last', 'newer']);
    },
  );

  test('makes `why` report that a duplicate call waits for the outcome, not for the key', async () => {
    close('last');
    const first = await running(name, 'first', (task) => task.replace(chain(plain('a'), plain('last'))));
    const joined = await send(name, 'joined');
    await parked(1);
    open('first');
    await Promise.all([started('last'), keyIsFree(name)]);
    let why = await app.why(joined.id);
    await until('the call to wait', async () => (why = await app.why(joined.id)).waitsFor?.kind === 'unique');
    expect(why.summary).toContain(`waits for the outcome of task ${first.id}, which it has joined`);
    expect(why.waitsFor).toMatchObject({ holder: first.id, isJoined: true });
  });

  test('ends a waiting duplicate call at once if the last step stores no outcome', async () => {
    actions.set('last', () => Promise.reject(new Ignore()));
    await running(name, 'first', (task) => task.replace(chain(call(name, 'step'), call(name, 'last'))));
    const joined = await send(name, 'joined');
    await parked(1);
    open('first');
    expect(await outcome(joined)).toBe('duplicate');
  });

  test('ends a waiting duplicate call if an intermediate step is revoked', async () => {
    const step = call(name, 'step').set({ taskId: `step ${key}`, countdown: 3600 });
    const first = await running(name, 'first', (task) => task.replace(chain(step, call(name, 'last'))));
    const joined = await send(name, 'joined');
    await parked(1);
    open('first');
    await until('the step to wait', async () => (await app.why(`step ${key}`)).waitsFor?.kind === 'time');
    await app.asyncResult(`step ${key}`).revoke();
    expect([await outcome(first), await outcome(joined), runs]).toEqual(['revoked', 'revoked', ['first']]);
  });

  test.each(['revoked', 'lost'])(
    'does not leave a duplicate call waiting forever if the canvas is %s',
    async (fate) => {
      const stuck = plain('stuck').set({ queue: 'nowhere' });
      const first = await running(name, 'first', (task) =>
        task.replace(chain(call(name, 'step'), stuck, plain('last'))),
      );
      const joined = await send(name, 'joined');
      await parked(1);
      open('first');
      await until('the canvas to be lost', async () => (await app.broker.command('DEL', 'nowhere')) === 1);
      // The record of the run expires after a day.
      await (fate === 'lost'
        ? app.broker.command('DEL', `${keys.own}unique::${first.id}:${name}:${key}`)
        : first.revoke());
      expect(await outcome(joined)).toBe(fate === 'lost' ? 'joined' : 'revoked');
    },
  );
});

/** Ways to repeat a call with the note `old`. Each lets it end, and returns the function that repeats it. */
const REPEATS = {
  async rerun(name: string) {
    actions.set('old', fails);
    const old = await send(name, 'old');
    await outcome(old);
    return async () => app.asyncResult((await app.history.rerun(old.id)).taskId);
  },
  async restart(name: string) {
    const id = await manager.createJob(name, { args: [key, 'old'] });
    await until('the job to end', async () => (await manager.getJob(id)).status === 'completed');
    return async () => app.asyncResult(await manager.restartJob(id));
  },
  async 'restart of a paused job'(name: string) {
    const id = await pausedJob(name);
    return async () => app.asyncResult(await manager.restartJob(id));
  },
};

async function pausedJob(name: string): Promise<string> {
  close('old');
  actions.set('old', (task) => task.pausePoint());
  const id = await manager.createJob(name, { args: [key, 'old'] });
  await started('old');
  await manager.pauseJob(id);
  open('old');
  await until('the pause', async () => (await manager.getJob(id)).state === 'PAUSED');
  return id;
}

describe.each(Object.entries(REPEATS))('with a unique task, a %s', (kind, prepare) => {
  const nameOf = (mode: string, end: string): string => `${kind === 'rerun' ? '' : 'job.'}${mode}.${end}`;

  test.each(MODES)('waits for the key, and does not supersede other calls (onDuplicate: %s)', async (mode) => {
    const name = nameOf(mode, 'done');
    const repeat = await prepare(name);
    const holder = await running(name, 'holder');
    const newer = await send(name, 'newer');
    await (mode === 'skip' ? outcome(newer) : parked(1));
    const repeated = await repeat();
    await parked(mode === 'skip' ? 1 : 2);
    open('holder');
    const ofNewer = { skip: 'duplicate', join: 'holder', after: 'newer' }[mode];
    expect(await Promise.all([holder, newer, repeated].map(outcome))).toEqual(['holder', ofNewer, 'old']);
    expect(runs).toEqual(['old', 'holder', ...(mode === 'after' ? ['newer'] : []), 'old']);
  });

  test.each(['skip', 'join'])(
    "waits until the key's holder has started (onDuplicate: %s, until: started)",
    async (mode) => {
      const name = nameOf(mode, 'started');
      const repeat = await prepare(name);
      const holder = await sendToBusyQueue(name, 'holder');
      const repeated = await repeat();
      await parked(1);
      await leaveBusyQueue();
      expect([await outcome(holder), await outcome(repeated), runs]).toEqual([
        'holder',
        'old',
        ['old', 'holder', 'old'],
      ]);
    },
  );
});

test.each([
  ['one task', () => call('plain', 'last'), 'last'],
  ['its own key', () => call('job.skip.done', 'last'), 'last'],
  ['a chain', () => chain(call('plain', 'step'), call('plain', 'last')), 'last'],
  ['a group', () => group([call('plain', 'step'), call('plain', 'last')]), ['step', 'last']],
])(
  'a resumed job that is replaced by %s gives its outcome to the callers of the old job',
  async (_, replacement, result) => {
    const id = await pausedJob('job.skip.done');
    actions.set('old', (task) => task.replace(replacement()));
    await manager.resumeJob(id);
    expect(await outcome(app.asyncResult(id))).toEqual(result);
  },
);

test.each([...MODES.map((mode) => [mode, 'rerun']), ['after', 'resume']])(
  "with onDuplicate '%s', a call in another queue still runs after a %s of an older call",
  async (mode, kind) => {
    const name = kind === 'rerun' ? `${mode}.done` : `job.${mode}.done`;
    const id = kind === 'resume' ? await pausedJob(name) : '';
    const repeat =
      kind === 'rerun' ? await REPEATS.rerun(name) : async () => app.asyncResult(await manager.resumeJob(id));
    const queued = await sendToBusyQueue(name, 'queued');
    const repeated = await repeat();
    await (mode === 'after' ? outcome(repeated) : parked(1));
    await leaveBusyQueue();
    expect([await outcome(queued), await outcome(repeated)]).toEqual(['queued', 'old']);
  },
);

test.each(MODES)(
  'a unique job that is resumed while it is pausing is not rejected as a duplicate (onDuplicate: %s)',
  async (mode) => {
    const name = `job.${mode}.done`;
    close('old', 'stopping', 'other');
    actions.set('old', (task) => task.pausePoint().finally(() => work(task, key, 'stopping')));
    const id = await manager.createJob(name, { args: [key, 'old'] });
    await started('old');
    await manager.pauseJob(id);
    open('old');
    await started('stopping');
    expect(await manager.resumeJob(id)).toBe(id);
    // The job's message goes back to its queue, where it is overtaken by a newer call.
    await app.control.cancelConsumer('celery', { reply: true, limit: 1, timeout: 60 });
    open('stopping');
    await until('the job to be requeued', async () => (await app.broker.command('LLEN', 'celery')) === 1);
    const other = await send(name, 'other');
    await app.broker.command('LMOVE', 'celery', 'celery', 'LEFT', 'RIGHT');
    await app.control.addConsumer('celery', { reply: true, limit: 1, timeout: 60 });
    await started('other');
    await parked(1);
    open('other');
    expect([await outcome(app.asyncResult(id)), await outcome(other)]).toEqual(['old', 'other']);
  },
);

test.each(['after.done', 'after.ordered'])(
  'a unique call with a future ETA does not supersede a call that was sent later (task %s)',
  async (task) => {
    // Like Python, this sender does not know the task's options, so its messages have no send time.
    const sender = autoClose(
      new Celeriac('sender', { brokerUrl: app.config.brokerUrl, resultBackend: app.config.resultBackend }),
    );
    await sender.control.pauseQueue('celery', { timeout: 60 });
    const older = await sender.sendTask(task, { args: [key, 'older'], countdown: 3600 });
    const newer = await sender.sendTask(task, { args: [key, 'newer'] });
    await sender.control.resumeQueue('celery', { timeout: 60 });
    await until('the newer call to wait', async () => (await sender.why(newer.id)).waitsFor?.kind === 'unique');
    await older.revoke();
    expect(await outcome(newer)).toBe('newer');
  },
);

test("a duplicate call that shared a unique task's failure can be rerun immediately, and continues its chain", async () => {
  await running('join.done', 'first', fails);
  const taskId = `joined ${key}`;
  const joined = await chain(call('join.done', 'joined').set({ taskId }), app.signature('echo')).applyAsync();
  await parked(1);
  open('first');
  expect(await outcome(joined)).toBe('declined');
  await app.history.rerun(taskId);
  expect(await outcome(joined)).toBe('joined');
});
