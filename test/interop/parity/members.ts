/** The rows that use each member of the task in the handler, in each hook, and in a receiver of each signal. */
import { currentTask } from 'celeriac';
import { HOOKS, note, raise, SIGNALS, stateOf, step, valueError, type Pair, type Place, type Row } from './row.ts';

const snake = (name: string): string => name.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);

const REQUEST = (
  'id task args kwargs retries expires rootId parentId group groupIndex chord shadow timeLimit softTimeLimit ignoreResult ' +
  'argsrepr kwargsrepr correlationId replyTo replacedTaskNesting stamps stampedHeaders isEager calledDirectly'
).split(' ');

export const ATTRIBUTES = (
  'name maxRetries defaultRetryDelay retryBackoff retryBackoffMax retryJitter timeLimit softTimeLimit rateLimit acksLate ' +
  'ignoreResult storeErrorsEvenIfIgnored trackStarted serializer queue priority expires'
).split(' ');

/** Notes the members with these names, of the task or of its request. */
export function reading(names: readonly string[], of?: 'request'): Pair {
  const members = names.map((name) => `'${name}': self.${of === undefined ? '' : 'request.'}${snake(name)}`);
  return [
    `note(self, {${members.join(', ')}})`,
    (task) => note(task, Object.fromEntries(names.map((name) => [name, Reflect.get(of ? task[of] : task, name)]))),
  ];
}

export const RETURNS: Pair = ['return 1', () => 1];
export const FAILS: Pair = [`raise ValueError('no')`, () => raise(valueError('no'))];
export const RETRIES: Pair = [
  `if not self.request.retries: raise self.retry(exc=ValueError('again'))\nreturn 1`,
  (task) => (task.request.retries === 0 ? task.retry({ exc: valueError('again') }) : 1),
];
export const REPLACES: Pair = [
  `raise self.replace(run_step.s(1))`,
  (task) => task.replace(task.app.signature('step', { args: [1] })),
];

/** A handler after which the hook or signal is called. */
const LEADS_TO: Partial<Record<Place, Pair>> = {
  onFailure: FAILS,
  taskFailure: FAILS,
  onRetry: RETRIES,
  taskRetry: RETRIES,
  onReplace: REPLACES,
};

const PLACES = ['handler', ...HOOKS, ...SIGNALS] as const;

/** A state that is stored after a retry has other `children` than in Celery. table.ts has rows for those places. */
const BESIDES_RETRY = PLACES.filter((place) => place !== 'onRetry' && place !== 'taskRetry');

interface Use extends Omit<Row, 'run' | 'hooks' | 'differs'> {
  readonly code: Pair;
  readonly places?: readonly (typeof PLACES)[number][];
}

const USES: readonly Use[] = [
  {
    name: 'the request',
    code: reading(REQUEST, 'request'),
    call: `t.stamp(customer='c1')\nt.apply_async([1], {'b': 2}, shadow='alias', expires='2100-01-01T00:00:00+00:00', time_limit=200, soft_time_limit=100)`,
    covers: REQUEST,
  },
  {
    name: 'headers, delivery and links',
    code: [
      `r = self.request
note(self, [r.headers['tenant'], r.delivery_info['exchange'], r.delivery_info['routing_key'], r.delivery_info['priority']])
note(self, [bool(r.delivery_info['redelivered']), r.properties['correlation_id'], r.hostname, r.origin.startswith('gen'), r.eta])
note(self, [[each['options']['task_id'] for each in links] for links in (r.chain, r.callbacks, r.errbacks)])`,
      (task) => {
        const { headers, deliveryInfo: info, properties, hostname, origin, eta } = task.request;
        const { chain, callbacks, errbacks } = task.request;
        note(task, [headers['tenant'], info.exchange, info.routingKey, info.priority]);
        note(task, [info.redelivered, properties['correlation_id'], hostname, origin?.startsWith('gen'), eta]);
        note(
          task,
          [chain, callbacks, errbacks].map((links) =>
            links?.map((each) => Reflect.get(each['options'] as object, 'task_id') as unknown),
          ),
        );
      },
    ],
    call: `(t.set(headers={'tenant': 'a'}, priority=2, link=step('link'), link_error=step('errback')) | step('next')).delay()`,
    covers: ['headers', 'deliveryInfo', 'properties', 'hostname', 'origin', 'eta'],
  },
  {
    name: 'the options',
    code: reading(ATTRIBUTES),
    options: {
      maxRetries: 7,
      retryBackoff: 2,
      retryBackoffMax: 9,
      retryJitter: false,
      queue: 'celery',
      acksLate: true,
    },
    covers: ATTRIBUTES,
  },
  {
    name: 'the current task',
    code: [
      `note(self, [current_task.request.id, self.app.main])`,
      (task) => note(task, [currentTask().request.id, task.app.name]),
    ],
    covers: ['current_task', 'app'],
  },
  {
    name: 'a custom state',
    code: [
      `self.update_state(state='CUSTOM', meta={'n': 1})\nnote(self, state_of(self))`,
      async (task) => {
        await task.updateState({ state: 'CUSTOM', meta: { n: 1 } });
        note(task, await stateOf(task));
      },
    ],
    places: BESIDES_RETRY,
    covers: ['update_state'],
  },
  {
    name: 'an error as the state of another task',
    code: [
      `self.update_state(f'{self.name}/other', 'FAILURE', ValueError('stored'))`,
      (task) => task.updateState({ taskId: `${task.name}/other`, state: 'FAILURE', meta: valueError('stored') }),
    ],
    places: BESIDES_RETRY,
  },
  {
    name: 'an event',
    code: [`self.send_event('task-counted', rows=3)`, (task) => task.sendEvent('task-counted', { rows: 3 })],
    covers: ['send_event'],
  },
  {
    name: 'a call',
    code: [
      `step(self, 'child', 1).delay()`,
      (task) =>
        step(task, 'child', 1)
          .applyAsync()
          .then(() => null),
    ],
  },
  {
    name: 'dropping the links',
    code: [
      'self.request.chain = self.request.callbacks = self.request.errbacks = None',
      ({ request }) => void (request.chain = request.callbacks = request.errbacks = null),
    ],
    call: `(t.set(link=step('link'), link_error=step('errback')) | step('next')).delay()`,
    covers: ['chain', 'callbacks', 'errbacks'],
  },
];

export const MEMBER_ROWS: readonly Row[] = USES.flatMap(({ name, code, places = PLACES, ...rest }) =>
  places.map((place) => ({
    ...rest,
    name: `${name} in ${place}`,
    ...(place === 'handler' ? { run: code } : { run: LEADS_TO[place] ?? RETURNS, hooks: { [place]: code } }),
  })),
);
