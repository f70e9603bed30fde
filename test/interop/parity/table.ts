/** Short tasks in Python and in TypeScript. Many are idioms of public applications, written anew. */
import { setTimeout as sleep } from 'node:timers/promises';
import { group, Ignore, MaxRetriesExceededError, PythonError, Reject, type RetryOptions } from 'celeriac';
import { ATTRIBUTES, FAILS, MEMBER_ROWS, reading, REPLACES, RETRIES, RETURNS } from './members.ts';
import {
  isFirstRun,
  note,
  raise,
  stateOf,
  step,
  valueError,
  type Code,
  type Pair,
  type Row,
  type Seen,
} from './row.ts';

const CHAIN = `(t | step('second') | step('third')).delay()`;
const LINKS = `t.apply_async(link=step('link'), link_error=step('errback'))`;
const CHORD = `chord([t, step('part', 2)], step('body')).delay()`;

/** Removes `readonly`, as a task in JavaScript need not. */
const open = <Value>(value: Value): { -readonly [Key in keyof NonNullable<Value>]: NonNullable<Value>[Key] } =>
  value as NonNullable<Value>;

/** Retries once, after running the statements, and then returns the result of `then`. */
function retrying([python, code]: Pair, [thenPython, then]: Pair = ['[a, b]', (_task, a, b) => [a, b]]): Pair {
  return [
    `if not is_first_run(self): return ${thenPython}\n${python}`,
    (task, a, b) => (isFirstRun(task) ? code : then)(task, a, b),
  ];
}

const retryWith = (python: string, options: RetryOptions, then?: Pair): Pair =>
  retrying([`raise self.retry(${python})`, (task) => task.retry(options)], then);

const ALWAYS_RETRIES: Pair = ['raise self.retry()', (task) => task.retry()];
const IGNORES: Pair = ['raise Ignore()', () => raise(new Ignore())];
const EXITS: Pair = ['os._exit(1)', () => process.exit(1)];
const SLEEPS: Pair = ['time.sleep(60)', ({ signal }) => sleep(60_000, null, { signal })];
const NOTES_STATE: Pair = ['note(self, state_of(self))', async (task) => note(task, await stateOf(task))];
const DELIVERY: Pair = [
  `[self.request.delivery_info[key] for key in ('exchange', 'routing_key', 'priority')]`,
  ({ request: { deliveryInfo } }) => [deliveryInfo.exchange, deliveryInfo.routingKey, deliveryInfo.priority],
];
const HEADER: Pair = [`(self.request.headers or {}).get('tenant')`, ({ request }) => request.headers['tenant']];
const returning = ([python, code]: Pair): Pair => [`return ${python}`, code];

const typeName = (value: unknown): unknown => (value instanceof PythonError ? value.excType : value);
const noteArguments: Code = (task, a, b) => note(task, [typeName(a) ?? null, typeName(b) ?? null]);
const NOTES_ARGUMENTS: Pair = [
  'note(self, [type(each).__name__ if isinstance(each, Exception) else each for each in (a, b)])',
  noteArguments,
];
const ALL_HOOKS = Object.fromEntries(
  ['beforeStart', 'onSuccess', 'onFailure', 'onRetry', 'afterReturn'].map((hook) => [hook, NOTES_ARGUMENTS]),
);

const RETRIED_ONCE = [
  'received',
  'received retries=1',
  'retried exception=None',
  'started',
  'started',
  'succeeded result=[None, None]',
];

const succeeded = (result: string): Omit<Seen, 'notes'> => ({
  results: { '': `SUCCESS ${result}` },
  events: { '': ['received', 'started', `succeeded result=${result}`] },
});

const failed = (error: string): Omit<Seen, 'notes'> => ({
  results: { '': `FAILURE ${error}` },
  events: { '': [`failed exception=${error}`, 'received', 'started'] },
});

const NOTES_CHILDREN: Pair = [
  `step(self, 'child').delay()\nnote(self, len(self.request.children))`,
  async (task) => {
    await step(task, 'child').applyAsync();
    note(task, task.request.children?.length);
  },
];

const OUTCOMES: Row[] = [
  { name: 'the children', run: NOTES_CHILDREN, covers: ['children'] },
  {
    name: 'the children in a hook',
    run: RETURNS,
    hooks: { onSuccess: NOTES_CHILDREN },
    call: LINKS,
    differs: { stated: '`request.children` in a hook', celeriac: { notes: [1] } },
  },
  {
    name: 'ignoreResult is assigned',
    run: ['self.request.ignore_result = True', ({ request }) => void (open(request).ignoreResult = true)],
    differs: { stated: 'changing other fields of `request`', celeriac: succeeded('None') },
  },
  {
    name: 'data without a state',
    run: [
      `try: self.update_state(meta=1)\nexcept TypeError: note(self, 'refused')`,
      (task) => task.updateState({ meta: 1 } as never).catch(() => note(task, 'refused')),
    ],
    differs: { stated: 'needs a state', celeriac: { notes: ['refused'] } },
  },
  {
    name: 'another task is run eagerly',
    run: [
      `return app.signature('an unbound task').apply().state`,
      async ({ app }) => (await app.signature('an unbound task').apply()).state(),
    ],
  },
  {
    name: 'an error in onFailure',
    run: FAILS,
    hooks: { onFailure: retrying([`raise KeyError('hook')`, () => raise(new PythonError('KeyError', ['hook']))]) },
  },
  {
    name: 'Ignore in onFailure',
    run: FAILS,
    hooks: { onFailure: retrying(IGNORES) },
    differs: { stated: '`Ignore` in `onFailure`', celeriac: failed(`Ignore('Ignore')`) },
  },
  { name: 'a replacement in onSuccess', run: RETURNS, hooks: { onSuccess: REPLACES } },
  { name: 'a replacement in beforeStart', run: RETURNS, hooks: { beforeStart: REPLACES } },
  { name: 'arguments', run: ['return [a, b]', (_task, a, b) => [a, b]], call: `t.delay('x', b={'k': [1, None]})` },
  { name: 'no result', run: ['pass', () => undefined] },
  { name: 'an unbound task', run: ['return self.name', ({ name }) => name], options: { bind: false } },
  { name: 'too many arguments', run: RETURNS, options: { typing: false }, call: 't.delay(1, 2, 3)' },
  { name: 'Ignore', run: IGNORES, call: LINKS, hooks: ALL_HOOKS, covers: ['Ignore'] },
  {
    name: 'Reject',
    run: [`raise Reject('no', requeue=False)`, () => raise(new Reject('no'))],
    call: LINKS,
    options: { acksLate: true },
    hooks: ALL_HOOKS,
    covers: ['Reject'],
  },
  {
    name: 'Reject with requeue',
    run: retrying(
      [`raise Reject('later', requeue=True)`, () => raise(new Reject('later', { requeue: true }))],
      [`self.request.delivery_info['redelivered']`, ({ request }) => request.deliveryInfo.redelivered],
    ),
    options: { acksLate: true },
  },
  ...(['FAILURE', 'RETRY', 'REVOKED'] as const).map((state): Row => ({
    name: `${state} with an error, then Ignore`,
    run: [
      `self.update_state(state='${state}', meta=ValueError('row 7'))\nraise Ignore()`,
      (task) => task.updateState({ state, meta: valueError('row 7') }).then(() => raise(new Ignore())),
    ],
  })),
  {
    name: 'an early SUCCESS, then an error',
    run: [
      `self.update_state(state='SUCCESS', meta='early')\nraise ValueError('no')`,
      (task) => task.updateState({ state: 'SUCCESS', meta: 'early' }).then(() => raise(valueError('no'))),
    ],
  },
  {
    name: 'a state although the result is ignored',
    run: [`self.update_state(state='CUSTOM')`, (task) => task.updateState({ state: 'CUSTOM' })],
    options: { ignoreResult: true },
  },
  {
    name: 'onFailure adds details to the error',
    run: FAILS,
    hooks: {
      onFailure: [
        `self.update_state(state='FAILURE', meta={'exc_type': 'KeyError', 'exc_module': 'builtins', 'exc_message': ['row 7']})`,
        (task) =>
          task.updateState({
            state: 'FAILURE',
            meta: { exc_type: 'KeyError', exc_module: 'builtins', exc_message: ['row 7'] },
          }),
      ],
    },
  },
  ...(['onRetry', 'taskRetry'] as const).map((hook): Row => ({
    name: `${hook} stores a state`,
    run: retrying([`raise self.retry()`, (task) => task.retry()], ['state_of(self)', stateOf]),
    hooks: {
      [hook]: [`self.update_state(state='WAITING')`, (task) => task.updateState({ state: 'WAITING' })] satisfies Pair,
    },
    call: LINKS,
  })),
  { name: 'the hooks of a success', run: RETURNS, hooks: ALL_HOOKS },
  { name: 'the hooks of a failure', run: FAILS, hooks: ALL_HOOKS, call: LINKS },
  { name: 'the hooks of a retry', run: RETRIES, hooks: ALL_HOOKS },
  { name: 'an error in beforeStart', run: RETURNS, hooks: { ...ALL_HOOKS, beforeStart: FAILS } },
  { name: 'Ignore in beforeStart', run: RETURNS, hooks: { beforeStart: IGNORES } },
  { name: 'an error in onSuccess', run: RETURNS, hooks: { ...ALL_HOOKS, onSuccess: FAILS }, call: LINKS },
  { name: 'an error in a receiver', run: RETURNS, hooks: { taskPrerun: FAILS, taskSuccess: FAILS } },
  { name: 'an expired call', run: RETURNS, call: `t.apply_async(expires='2000-01-01T00:00:00+00:00')` },
  {
    name: 'a built-in task',
    run: ['return a', (_task, a) => a],
    call: `t.type.starmap([(1,), (2,)]).apply_async(task_id=t.id)`,
    covers: ['celery.*'],
  },
];

const RETRY_ROWS: Row[] = [
  { name: 'retries run out', run: ALWAYS_RETRIES, options: { maxRetries: 2 }, call: LINKS, covers: ['retry'] },
  {
    name: 'retries run out with an error',
    run: [
      `self.retry(exc=ValueError('no'), max_retries=1)`,
      (task) => task.retry({ exc: valueError('no'), maxRetries: 1 }),
    ],
  },
  {
    name: 'MaxRetriesExceededError is caught',
    run: [
      `try: self.retry()\nexcept MaxRetriesExceededError: return 'gave up'`,
      (task) => {
        try {
          return task.retry();
        } catch (error) {
          return error instanceof MaxRetriesExceededError ? 'gave up' : raise(error);
        }
      },
    ],
    options: { maxRetries: 1 },
  },
  {
    name: 'the last attempt ends its chain',
    run: [
      `if self.request.retries < self.max_retries: raise self.retry()\nself.request.chain = None`,
      (task) => (task.request.retries < Number(task.maxRetries) ? task.retry() : (task.request.chain = null)),
    ],
    annotations: { maxRetries: 1 },
    call: CHAIN,
    covers: ['task_annotations'],
  },
  {
    name: 'maxRetries is assigned',
    run: [
      `self.max_retries = None\nif self.request.retries < 2: raise self.retry()`,
      (task) => {
        task.maxRetries = null;
        if (task.request.retries < 2) throw task.retry();
      },
    ],
    options: { maxRetries: 0 },
  },
  {
    name: 'defaultRetryDelay is assigned',
    run: retrying([
      `self.default_retry_delay = 0\nraise self.retry()`,
      (task) => {
        task.defaultRetryDelay = 0;
        throw task.retry();
      },
    ]),
    options: { defaultRetryDelay: 3600 },
  },
  {
    name: 'a retry that is not counted',
    run: retrying(
      [
        `self.request.retries -= 1\nraise self.retry()`,
        (task) => {
          open(task.request).retries -= 1;
          throw task.retry();
        },
      ],
      ['self.request.retries', ({ request }) => request.retries],
    ),
    options: { maxRetries: 0 },
  },
  {
    name: 'a retry with a countdown',
    run: retryWith('countdown=0.1', { countdown: 0.1 }, [
      'bool(self.request.eta)',
      ({ request }) => request.eta !== null,
    ]),
  },
  { name: 'a retry with other arguments', run: retryWith('args=[3]', { args: [3] }), call: 't.delay(1, b=2)' },
  {
    name: 'a retry with other keywords',
    run: retryWith(`kwargs={'a': 3}`, { kwargs: { a: 3 } }),
    call: 't.delay(1, 2)',
  },
  { name: 'a retry in another queue', run: retryWith(`queue='celery2'`, { queue: 'celery2' }, DELIVERY) },
  { name: 'a retry keeps its headers', run: retryWith('', {}, HEADER), call: `t.apply_async(headers={'tenant': 'a'})` },
  {
    name: 'a retry with other headers',
    run: retryWith(`headers={'tenant': 'b'}`, { headers: { tenant: 'b' } }, HEADER),
    call: `t.apply_async(headers={'tenant': 'a'})`,
  },
  {
    name: 'a header is changed before a retry',
    run: retrying(
      [
        `self.request.headers['tenant'] = 'b'\nraise self.retry()`,
        (task) => {
          open(task.request.headers)['tenant'] = 'b';
          throw task.retry();
        },
      ],
      HEADER,
    ),
    call: `t.apply_async(headers={'tenant': 'a'})`,
  },
  {
    name: 'an argument is changed before a retry',
    run: retrying([
      `a.append(2)\nraise self.retry()`,
      (task, a) => {
        (a as number[]).push(2);
        throw task.retry();
      },
    ]),
    call: 't.delay([1])',
  },
  {
    name: 'the keywords are assigned before a retry',
    run: retrying([
      `self.request.kwargs = {'b': 3}\nraise self.retry()`,
      (task) => {
        open(task.request).kwargs = { b: 3 };
        throw task.retry();
      },
    ]),
    call: 't.delay(b=2)',
  },
  {
    name: 'the chain is ended before a retry',
    run: retrying([
      `self.request.chain = None\nraise self.retry()`,
      (task) => {
        task.request.chain = null;
        throw task.retry();
      },
    ]),
    call: CHAIN,
  },
  { name: 'a retry in a chord', run: RETRIES, call: CHORD },
  { name: 'a retry in beforeStart', run: RETURNS, hooks: { beforeStart: RETRIES } },
  {
    name: 'a retry that is thrown later',
    run: retrying([`raise self.retry(throw=False)`, (task) => raise(task.retry({ throw: false }))]),
    call: CHAIN,
  },
  {
    name: 'a retry, then Ignore',
    differs: { stated: 'ends as one retry', celeriac: { events: { '': RETRIED_ONCE } } },
    run: retrying([
      `self.retry(throw=False)\nraise Ignore()`,
      (task) => {
        task.retry({ throw: false });
        throw new Ignore();
      },
    ]),
  },
  {
    name: 'a retry, then a return',
    run: retrying([`self.retry(throw=False)`, (task) => void task.retry({ throw: false })]),
    call: `(t | step('next')).delay()`,
    differs: {
      stated: 'ends as one retry',
      celeriac: {
        results: { '': 'SUCCESS [None, None] children=1', next: 'SUCCESS [[None, None]]' },
        events: {
          '': RETRIED_ONCE,
          next: [
            'received args=([None, None],) name=step parent_id=ROW root_id=ROW',
            'started',
            'succeeded result=[[None, None]]',
          ],
        },
      },
    },
  },
  {
    name: 'a retry, then an error',
    run: retrying([
      `self.retry(throw=False)\nraise ValueError('no')`,
      (task) => {
        task.retry({ throw: false });
        throw valueError('no');
      },
    ]),
    differs: { stated: 'ends as one retry', celeriac: { events: { '': RETRIED_ONCE } } },
  },
  {
    name: 'a retry that is caught',
    differs: {
      stated: 'a retry that the task catches',
      celeriac: { results: { '': 'SUCCESS [None, None]' }, events: { '': RETRIED_ONCE } },
    },
    run: retrying([
      `try: self.retry()\nexcept Exception: return 'caught'`,
      (task) => {
        try {
          return task.retry();
        } catch {
          return 'caught';
        }
      },
    ]),
  },
  {
    name: 'a retry in onFailure',
    run: retrying(FAILS),
    hooks: { onFailure: ['self.retry(exc=a, throw=False)', (task, exc) => task.retry({ exc, throw: false })] },
    differs: { stated: 'a retry in `onFailure`', celeriac: failed(`ValueError('no')`) },
  },
  {
    name: 'the routing key is changed before a retry',
    run: retrying(
      [
        `self.request.delivery_info['routing_key'] = 'celery2'\nraise self.retry()`,
        (task) => {
          open(task.request.deliveryInfo).routingKey = 'celery2';
          throw task.retry();
        },
      ],
      [
        `note(self, self.request.delivery_info['routing_key'])`,
        (task) => note(task, task.request.deliveryInfo.routingKey),
      ],
    ),
    differs: { stated: 'changing other fields of `request`', celeriac: { notes: ['celery'] } },
  },
  {
    name: 'automatic retries run out',
    run: FAILS,
    options: { autoretryFor: ['Exception'], maxRetries: 1 },
    hooks: ALL_HOOKS,
  },
  {
    name: 'an error that is not retried',
    run: FAILS,
    options: { autoretryFor: ['Exception'], dontAutoretryFor: ['ValueError'] },
  },
  { name: 'Ignore is not retried', run: IGNORES, options: { autoretryFor: ['Exception'] } },
  {
    name: 'backoff',
    run: retrying(FAILS, ['bool(self.request.eta)', ({ request }) => request.eta !== null]),
    options: { autoretryFor: ['ValueError'], retryBackoff: 3600, retryBackoffMax: 1, retryJitter: false },
  },
];

const CANVAS_ROWS: Row[] = [
  {
    name: 'the chain is emptied',
    run: ['self.request.chain.clear()', ({ request }) => void (open(request.chain).length = 0)],
    call: CHAIN,
  },
  {
    name: 'the next task is skipped',
    run: ['self.request.chain.pop()', ({ request }) => void (request.chain as unknown[]).pop()],
    call: CHAIN,
  },
  {
    name: 'a task is inserted',
    run: [
      `self.request.chain.append(step(self, 'inserted'))`,
      (task) => void (task.request.chain = [...(task.request.chain ?? []), step(task, 'inserted').toJSON()]),
    ],
    call: CHAIN,
  },
  {
    name: 'the next task gets another argument',
    run: [
      `self.request.chain[-1]['args'].append('added')`,
      ({ request }) => void (open(request.chain?.at(-1))['args'] as unknown[]).push('added'),
    ],
    call: `(t | sink('second', 2.0, {'2': 0, '1': 0})).delay()`,
  },
  {
    name: 'a callback is added',
    run: [
      `self.request.callbacks = [step(self, 'added')]\nreturn 1`,
      (task) => {
        task.request.callbacks = [step(task, 'added').toJSON()];
        return 1;
      },
    ],
    options: { ignoreResult: true },
  },
  {
    name: 'the links are dropped before an error',
    run: [
      `self.request.chain = self.request.errbacks = None\nraise ValueError('no')`,
      ({ request }) => {
        request.chain = request.errbacks = null;
        throw valueError('no');
      },
    ],
    call: `(t.on_error(step('errback')) | step('second')).delay()`,
  },
  { name: 'an error in a chain', run: FAILS, call: CHAIN },
  { name: 'Ignore in a chain', run: IGNORES, call: CHAIN },
  { name: 'the position in a chord', run: reading(['group', 'groupIndex'], 'request'), call: CHORD },
  {
    name: 'the body of the chord gets another argument',
    run: [
      `self.request.chord['args'].append('added')`,
      ({ request }) => void (open(request.chord)['args'] as unknown[]).push('added'),
    ],
    call: `chord([t], step('body')).delay()`,
  },
  {
    name: 'the lineage in a chain',
    run: reading(['rootId', 'parentId'], 'request'),
    call: `(step('first') | step('second') | t).delay()`,
  },
  { name: 'a replacement in a chain', run: REPLACES, call: CHAIN, covers: ['replace'] },
  {
    name: 'a replacement with an id of its own',
    run: [
      `raise self.replace(sink.s().set(task_id=f'{self.name}/own'))`,
      (task) => task.replace(task.app.signature('sink', { taskId: `${task.name}/own` })),
    ],
    differs: {
      stated: 'a replacement that has an id',
      celeriac: {
        results: { '': 'SUCCESS None' },
        events: { '': ['received', 'received name=sink', 'started', 'started', 'succeeded result=None'] },
      },
    },
  },
  {
    name: 'a task leaves its chord',
    run: ['self.request.chord = None', ({ request }) => void (open(request).chord = null)],
    call: CHORD,
  },
  { name: 'a replacement with links', run: REPLACES, call: LINKS, hooks: ALL_HOOKS },
  { name: 'a replacement in a chord', run: REPLACES, call: CHORD },
  {
    name: 'a group as the replacement',
    run: [
      `raise self.replace(group(step(self, 'one', 1), step(self, 'two', 2)))`,
      (task) => task.replace(group([step(task, 'one', 1), step(task, 'two', 2)])),
    ],
  },
  {
    name: 'a replacement after the chain is ended',
    run: [
      `self.request.chain = None\n${REPLACES[0]}`,
      (task) => {
        task.request.chain = null;
        return REPLACES[1](task, null, null);
      },
    ],
    call: CHAIN,
  },
  {
    name: 'a task is added to the chord',
    run: [
      `self.add_to_chord(step(self, 'added', 1))`,
      (task) => task.addToChord(step(task, 'added', 1)).then(() => null),
    ],
    call: `chord([t], step('body')).delay()`,
    covers: ['add_to_chord'],
  },
  {
    name: 'there is no chord to add to',
    run: [`self.add_to_chord(step(self, 'added'))`, (task) => task.addToChord(step(task, 'added'))],
  },
];

const OPTION_ROWS: Row[] = [
  {
    name: 'the defaults of the options',
    run: reading(ATTRIBUTES.filter((name) => !/^retry|^queue/.test(name))),
  },
  {
    name: 'options as members',
    run: reading(ATTRIBUTES.filter((name) => !/^retry|^queue/.test(name))),
    options: {
      maxRetries: null,
      timeLimit: 200,
      softTimeLimit: 100,
      rateLimit: '100/s',
      priority: 1,
      expires: 3600,
      ignoreResult: true,
      storeErrorsEvenIfIgnored: true,
      trackStarted: true,
    },
  },
  {
    name: 'lists of errors as members',
    run: [
      'return [[each.__name__ for each in errors] for errors in (self.throws, self.autoretry_for)]',
      (task) => [task.throws, task.autoretryFor],
    ],
    options: { throws: ['KeyError'], autoretryFor: ['ValueError'] },
  },
  { name: 'an expected error', run: FAILS, options: { throws: ['ValueError'] } },
  { name: 'trackStarted', run: NOTES_STATE, options: { trackStarted: true } },
  { name: 'an ignored error', run: FAILS, options: { ignoreResult: true } },
  {
    name: 'an error that is stored nevertheless',
    run: FAILS,
    options: { ignoreResult: true, storeErrorsEvenIfIgnored: true },
  },
  {
    name: 'no trail',
    run: [
      `step(self, 'child').delay()`,
      (task) =>
        step(task, 'child')
          .applyAsync()
          .then(() => null),
    ],
    options: { trail: false },
  },
  { name: 'no events', run: RETURNS, options: { sendEvents: false } },
  { name: 'a short repr', run: [`return 'x' * 50`, () => 'x'.repeat(50)], options: { resultreprMaxsize: 10 } },
  {
    name: 'a failure that is not acknowledged',
    run: FAILS,
    options: { acksLate: true, acksOnFailureOrTimeout: false },
  },
  { name: 'a queue and a priority', run: returning(DELIVERY), options: { queue: 'celery2', priority: 1 } },
  {
    name: 'an exchange and a key',
    run: retryWith('', {}, DELIVERY),
    options: { exchange: 'celery2', routingKey: 'celery2' },
  },
  {
    name: 'a serializer and compression',
    run: retryWith('', {}),
    options: { serializer: 'yaml', compression: 'gzip' },
    call: `t.delay('x')`,
  },
  {
    name: 'the soft time limit is caught',
    run: [
      `try: time.sleep(60)\nexcept SoftTimeLimitExceeded: return 'cleaned up'`,
      ({ signal }) => sleep(60_000, null, { signal }).catch(() => 'cleaned up'),
    ],
    options: { softTimeLimit: 0.5 },
  },
  { name: 'the soft time limit', run: SLEEPS, options: { softTimeLimit: 0.5 } },
  {
    name: 'the hard time limit',
    run: SLEEPS,
    options: { timeLimit: 1 },
    differs: {
      stated: 'names the error, not `ExceptionWithTraceback()`',
      celeriac: { events: failed('TimeLimitExceeded(1)').events },
    },
  },
  {
    name: 'a lost process is requeued',
    run: retrying(EXITS),
    options: { acksLate: true, rejectOnWorkerLost: true },
    exits: true,
    covers: ['task_reject_on_worker_lost'],
  },
  {
    name: 'a lost process is retried',
    run: retrying(EXITS),
    options: { retryOnWorkerLost: true },
    exits: true,
    covers: ['task_retry_on_worker_lost'],
  },
];

export const ROWS: readonly Row[] = [...MEMBER_ROWS, ...OUTCOMES, ...RETRY_ROWS, ...CANVAS_ROWS, ...OPTION_ROWS];
