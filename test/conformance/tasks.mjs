// TypeScript's counterparts of the tasks in Celery's own integration suite, as the conformance run's contract specifies
// them. Written from that specification; started by `npm run conformance:worker` with the run's environment.
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Celeriac, chain, chord, group, PythonError, Reject } from 'celeriac';
import { z } from 'zod';
import { redisAt } from './side-effects.mjs';

export const app = new Celeriac('conformance', {
  acceptContent: ['json'],
  resultExtended: true,
  enableUtc: true,
  timezone: 'UTC',
  // The suite gives its own worker these settings, and checks them.
  brokerHeartbeat: 0,
  workerHijackRootLogger: false,
  workerLogColor: false,
  // The suite clears revoked stamps by restarting the worker.
  celeriacRevokedStore: false,
});

const { rpush, incr } = redisAt(process.env.REDIS_HOST ?? '127.0.0.1', Number(process.env.REDIS_PORT ?? 6379));

const task = (name, ...rest) => app.task(`t.integration.tasks.${name}`, ...rest);

class ExpectedException extends Error {
  static excType = 'ExpectedException';
  static excModule = 't.integration.tasks';
  constructor(...args) {
    super(args.join(' '));
    this.excArgs = args;
  }
}

const unpickleable = (foo) => new PythonError('UnpickleableException', [foo], { module: 't.integration.tasks' });

/** Python's `+` for the types the suite uses. */
function plus(x, y) {
  if (Array.isArray(x) && Array.isArray(y)) return [...x, ...y];
  if (typeof x === typeof y && (typeof x === 'number' || typeof x === 'string')) return x + y;
  throw new TypeError('unsupported operand type(s) for +');
}

const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);

// Plain functions

const identity = task('identity', (x) => x);
const add = task('add', (x, y, z = null) => (z ? plus(plus(x, y), z) : plus(x, y)));
task('mul', (x, y) => x * y);
task('add_not_typed', { typing: false }, (x, y) => plus(x, y));
task('add_ignore_result', { ignoreResult: true }, (x, y) => plus(x, y));
task('write_to_file_and_return_int', { params: ['file_name', 'i'] }, (fileName, i) => {
  appendFileSync(fileName, `${i}\n`);
  return i;
});
const raiseError = task('raise_error', { params: ['*args'] }, () => {
  throw new PythonError('ValueError', ['deliberate error']);
});
const fail = task('fail', { params: ['*args'] }, (args) => {
  throw new ExpectedException('Task expected to fail', ...args);
});
task('fail_unpickleable', (foo, bar) => {
  throw unpickleable(foo, bar);
});
task('delayed_sum', { params: ['numbers', 'pause_time?'] }, async (numbers, pauseTime = 1) => {
  await sleep(pauseTime * 1000);
  return sum(numbers);
});
task(
  'delayed_sum_with_soft_guard',
  { bind: true, params: ['numbers', 'pause_time?'] },
  async (self, numbers, pauseTime = 1) => {
    try {
      await sleep(pauseTime * 1000, undefined, { signal: self.signal });
      return sum(numbers);
    } catch (error) {
      if (self.signal.aborted && self.signal.reason?.name === 'SoftTimeLimitExceeded') return 0;
      throw error;
    }
  },
);
const tsum = task('tsum', (nums) => sum(nums));
task('xsum', (nums) => sum(nums.map((num) => (Array.isArray(num) ? sum(num) : num))));
task('sleeping', { bind: true, params: ['i', '**kwargs'] }, async (self, i) => {
  await sleep(i * 1000, undefined, { signal: self.signal });
  return null;
});
task(
  'print_unicode',
  { bind: true, params: ['log_message?', 'print_message?'] },
  (self, logMessage = 'håå®ƒ valmuefrø', printMessage = 'hiöäüß') => {
    self.logger.warn(logMessage);
    process.stdout.write(`${printMessage}\n`);
    return null;
  },
);
task('return_exception', (e) => [e, true]);
const redisEcho = task(
  'redis_echo',
  { params: ['message', 'redis_key?'] },
  async (message, redisKey = 'redis-echo') => {
    await rpush(redisKey, message);
    return null;
  },
);
task('redis_count', { params: ['redis_key?'] }, async (redisKey = 'redis-count') => {
  await incr(redisKey);
  return null;
});
task('errback_old_style', { params: ['request_id'] }, async (requestId) => {
  await incr(requestId);
  return requestId;
});
task('errback_new_style', async (request, exc, tb) => {
  void [exc, tb];
  await incr(request.id);
  return request.id;
});
const replacedWithMe = task('replaced_with_me', () => true);
app.task('celery.ping', () => 'pong');

// Tasks that use their request

task('ids', { bind: true }, ({ request }, i) => [request.rootId, request.parentId, i]);
task('collect_ids', { bind: true }, ({ request }, res, i) => [res, [request.rootId, request.parentId, i]]);
task(
  'redis_echo_group_id',
  { bind: true, params: ['_', 'redis_key?'] },
  async ({ request }, _, redisKey = 'redis-group-ids') => {
    await rpush(redisKey, request.group);
    return null;
  },
);
task(
  'return_priority',
  { bind: true, params: ['*args'] },
  ({ request }) => `Priority: ${request.deliveryInfo.priority}`,
);
task('return_properties', { bind: true }, ({ request }) => request.properties);

// Retries

const attempts = new Map();

task('retry', { bind: true, defaultRetryDelay: 1, params: ['return_value?'] }, (self, returnValue = null) => {
  if (returnValue) {
    const made = attempts.get('retry') ?? 0;
    if (made >= 3) {
      attempts.delete('retry');
      return returnValue;
    }
    attempts.set('retry', made + 1);
  }
  throw self.retry({ exc: new ExpectedException(), countdown: 5 });
});
task(
  'retry_unpickleable',
  { bind: true, defaultRetryDelay: 1, params: ['foo', 'bar', 'retry_kwargs'] },
  (self, foo, bar, { countdown, max_retries: maxRetries }) => {
    throw self.retry({ exc: unpickleable(foo, bar), countdown, maxRetries });
  },
);

/** Retries on the first run, and returns the result of `then` on the second. */
const once =
  (then) =>
  (self, args, { expires, max_retries: maxRetries = 1, countdown = 0.1 } = {}) => {
    if (self.request.retries) return then(self);
    throw self.retry({ countdown, maxRetries, ...(expires === undefined || expires === null ? {} : { expires }) });
  };
task(
  'retry_once',
  { bind: true, expires: 120, maxRetries: 1, params: ['*args', '**kwargs'] },
  once(({ request }) => request.retries),
);
task(
  'retry_once_priority',
  { bind: true, maxRetries: 1, params: ['*args', '**kwargs'] },
  once(({ request }) => request.deliveryInfo.priority),
);
task(
  'retry_once_headers',
  { bind: true, maxRetries: 1, params: ['*args', '**kwargs'] },
  once(({ request }) => request.headers),
);
app.task(
  'auto_retry_class_task',
  { bind: true, autoretryFor: ['ValueError'], maxRetries: 1, retryBackoff: true },
  ({ request }) => {
    if (request.retries) return request.retries;
    throw new PythonError('ValueError', []);
  },
);

// Validation, Reject

const point = z.object({ x: z.number().int(), y: z.number().int() });
const addPoint = (data) => {
  const { x, y } = point.parse(data);
  return { result: x + y };
};
task('add_pydantic', addPoint);
task('add_pydantic_string_annotations', addPoint);
task('reject_then_succeed', { bind: true, acksLate: true }, ({ request }) => {
  if (!request.deliveryInfo.redelivered) throw new Reject('first delivery', { requeue: true });
  return 'second-pass';
});
task('store_success_then_reject', { bind: true, acksLate: true }, async (self) => {
  if (!self.request.deliveryInfo.redelivered) {
    await self.updateState({ state: 'SUCCESS', meta: 'first-pass' });
    throw new Reject('first delivery', { requeue: true });
  }
  return 'dedup-pass';
});

// Canvases inside of tasks

task('chain_add', async (x, y) => {
  await chain(add.s(x, x), add.s(y)).applyAsync();
});
task('chord_add', async (x, y) => {
  await chord([add.s(x, x)], add.s(y)).applyAsync();
});
task('build_chain_inside_task', () => chain(add.s(1, 1), add.s(2), group(add.s(3), add.s(4)), add.s(5)).applyAsync());

// Replacement

task('add_replaced', { bind: true }, async (self, x, y) => {
  throw await self.replace(add.s(x, y));
});

/** The callback gets the message where there is one, else the result. */
const echoOf = (message) => (message === null ? redisEcho.s() : redisEcho.si(message));

task(
  'replace_with_chain',
  { bind: true, params: ['*args', '**kwargs'] },
  async (self, args, { link_msg: linkMessage = null } = {}) => {
    const canvas = chain(identity.s(...args), identity.s());
    canvas.link(echoOf(linkMessage));
    throw await self.replace(canvas);
  },
);
task(
  'replace_with_chain_which_raises',
  { bind: true, params: ['*args', '**kwargs'] },
  async (self, args, { link_msg: linkMessage = null } = {}) => {
    const canvas = chain(identity.s(...args), raiseError.s());
    canvas.linkError(echoOf(linkMessage));
    throw await self.replace(canvas);
  },
);
task('replace_with_empty_chain', { bind: true, params: ['*args'] }, async (self) => {
  throw await self.replace(app.signature({ task: 'celery.chain', kwargs: { tasks: [] }, subtask_type: 'chain' }));
});
task('add_to_all', { bind: true }, async (self, nums, val) => {
  throw await self.replace(group(nums.map((num) => add.s(num, val))));
});
task('fail_replaced', { bind: true, params: ['*args'] }, async (self, args) => {
  throw await self.replace(fail.si(...args));
});
const secondOrderReplace1 = task(
  'second_order_replace1',
  { bind: true, params: ['state?'] },
  async (self, state = false) => {
    await rpush('redis-echo', state ? 'Out A' : 'In A');
    if (state) return;
    throw await self.replace(chain(secondOrderReplace2.s(), secondOrderReplace1.si(true)));
  },
);
const secondOrderReplace2 = task(
  'second_order_replace2',
  { bind: true, params: ['state?'] },
  async (self, state = false) => {
    await rpush('redis-echo', state ? 'Out B' : 'In B');
    if (state) return;
    throw await self.replace(chain(redisEcho.s('In/Out C'), secondOrderReplace2.si(true)));
  },
);
task(
  'replace_with_stamped_task',
  {
    bind: true,
    params: ['replace_with?'],
    onReplace: (_self, signature) => {
      signature.stamp({ onSignature: () => ({ StampOnReplace: 'This is the replaced task' }) });
    },
  },
  async (self, replaceWith = null) => {
    throw await self.replace(replaceWith === null ? replacedWithMe.s() : app.signature(replaceWith));
  },
);
task('add_to_all_to_chord', { bind: true }, async (self, nums, val) => {
  for (const num of nums) await self.addToChord(add.s(num, val));
  return 0;
});
task('add_chord_to_chord', { bind: true }, async (self, nums, val) => {
  await self.addToChord(
    chord(
      nums.map((num) => add.s(num, val)),
      tsum.s(),
    ),
  );
  return 0;
});

// Signatures as values

const holding = {
  chain: (part) => chain(part),
  group: (part) => group(part),
  chord: (part) => chord([part], add.s()),
};
for (const [outerKind, outer] of Object.entries(holding)) {
  for (const [innerKind, inner] of Object.entries(holding)) {
    task(`return_nested_signature_${outerKind}_${innerKind}`, () => outer(inner(add.s())));
  }
}

/** Checks a signature recursively, including the tasks of chains and groups, and the headers and bodies of chords. */
function checkSignature(signature) {
  if (typeof signature?.task !== 'string' || typeof signature.toJSON !== 'function')
    throw new TypeError('no signature');
  const { tasks = [], header, body } = signature.kwargs;
  for (const part of tasks) checkSignature(part);
  if (signature.subtaskType !== 'chord') return;
  for (const part of Array.isArray(header) ? header : [header]) checkSignature(part);
  checkSignature(body);
}
task('rebuild_signature', { params: ['sig_dict'] }, (data) => {
  checkSignature(app.signature(data));
  return null;
});
