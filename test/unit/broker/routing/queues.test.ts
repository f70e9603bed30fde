import { describe, expect, test } from '@jest/globals';
import { Broadcast } from '../../../../src/broker/routing/queue.ts';
import { Queues } from '../../../../src/broker/routing/queues.ts';
import { resolveConfig, type Settings } from '../../../../src/config/config.ts';
import { ConfigError } from '../../../../src/errors.ts';

const create = (settings: Settings = {}): Queues => new Queues(resolveConfig({ explicit: settings }));
const select = (settings: Settings, include?: string[], exclude?: string[]): string[] =>
  create(settings)
    .select({ include, exclude, nodename: 'w@h' })
    .map(({ name }) => name);
const direct = (name: string, exchange = name, routingKey = name) => ({
  name,
  exchange,
  exchangeType: 'direct',
  routingKey,
});

describe('without task_queues', () => {
  test('only the default queue exists', () => {
    expect(create().get('celery')).toEqual(direct('celery'));
    expect(select({})).toEqual(['celery']);
    expect(select({ taskQueues: [] })).toEqual(['celery']);
    expect(select({ task_queues: {} })).toEqual(['celery']);
  });

  test('the default queue takes its exchange, type and routing key from the settings', () => {
    const queues = create({
      task_default_queue: 'dq',
      task_default_exchange: 'dx',
      task_default_exchange_type: 'topic',
      task_default_routing_key: 'd.#',
    });
    expect(queues.get('dq')).toEqual({ name: 'dq', exchange: 'dx', exchangeType: 'topic', routingKey: 'd.#' });
  });
});

test.each(['unacked', 'unacked_index', 'unacked_mutex', 'celeriac:members', '_kombu.binding.celery'])(
  'the queue name %s is rejected because the broker reserves that key',
  (name) => {
    expect(() => create().get(name)).toThrow(ConfigError);
  },
);

describe('task_queues as a dict', () => {
  const queues = create({
    task_queues: {
      a: {},
      b: { exchange: 'bx', binding_key: 'bk' },
      c: { exchange: 'bx', routingKey: 'rk', binding_key: 'wins' },
      m: { exchange: 'media', exchange_type: 'topic', routing_key: 'video.#', durable: true, queue_arguments: {} },
      f: { exchange: 'fx', exchangeType: 'fanout', auto_delete: true },
      t: { exchange: { name: 'tx', type: 'direct', delivery_mode: 'transient' } },
    },
  });

  test.each([
    ['a', direct('a', 'celery', 'a')],
    ['b', direct('b', 'bx', 'bk')],
    ['c', direct('c', 'bx', 'wins')],
    ['m', { name: 'm', exchange: 'media', exchangeType: 'topic', routingKey: 'video.#' }],
    ['f', { name: 'f', exchange: 'fx', exchangeType: 'fanout', routingKey: 'f', isAutoDelete: true }],
    ['t', { ...direct('t', 'tx', 't'), deliveryMode: 1 }],
  ])('queue %s uses its name as the routing key unless one is configured', (name, expected) => {
    expect(queues.get(name)).toEqual(expected);
  });

  test('records the type of each exchange', () => {
    expect(Object.fromEntries(queues.exchangeTypes)).toEqual({
      celery: 'direct',
      bx: 'direct',
      media: 'topic',
      fx: 'fanout',
      tx: 'direct',
    });
  });
});

describe('task_queues as a list', () => {
  test('a queue uses the default routing key unless one is configured, as a kombu Queue does', () => {
    const queues = create({
      taskDefaultQueue: 'dq',
      task_queues: [{ name: 'a' }, { name: 'b', exchange: 'bx', routingKey: 'bk' }],
    });
    expect(queues.get('a')).toEqual(direct('a', 'dq', 'dq'));
    expect(queues.get('b')).toEqual(direct('b', 'bx', 'bk'));
  });

  test('an exchange with an empty name, as kombu writes it, counts as unset', () => {
    const queues = create({ task_queues: [{ name: 'a', exchange: { name: '', type: 'direct' }, routing_key: 'a' }] });
    expect(queues.get('a')).toEqual(create({ task_queues: [{ name: 'a', routing_key: 'a' }] }).get('a'));
  });

  test('a plain name declares the same queue as automatic creation would', () => {
    expect(create({ task_queues: ['mails'] }).get('mails')).toEqual(direct('mails'));
    expect(
      create({ task_queues: ['mails'], task_create_missing_queue_exchange_type: 'topic' }).get('mails'),
    ).toMatchObject({ exchangeType: 'topic' });
  });

  test('a queue may have several bindings', () => {
    const bindings = [
      { exchange: { name: 'media', type: 'topic' }, routing_key: 'audio.#' },
      { exchange: 'o', exchangeType: 'fanout' },
    ];
    const queues = create({ task_queues: [{ name: 'q', bindings }] });
    expect(queues.get('q').bindings).toEqual([
      { exchange: 'media', exchangeType: 'topic', routingKey: 'audio.#' },
      { exchange: 'o', exchangeType: 'fanout', routingKey: '' },
    ]);
    expect(queues.exchangeTypes.get('media')).toBe('topic');
  });
});

describe('a broadcast', () => {
  test('gets a unique queue, with the exchange name as its alias', () => {
    const queues = create({ task_queues: [new Broadcast('news')] });
    const queue = queues.get('news');
    expect(queue).toEqual({
      name: expect.stringMatching(/^bcast\.[0-9a-f-]{36}$/),
      alias: 'news',
      exchange: 'news',
      exchangeType: 'fanout',
      routingKey: 'celery',
      isAutoDelete: true,
      isBroadcast: true,
    });
    expect(queues.get(queue.name)).toBe(queue);
    expect(new Broadcast('news').name).not.toBe(new Broadcast('news').name);
  });

  test('accepts a queue name, and appends a UUID with unique: true', () => {
    expect(new Broadcast('news', { queue: 'mine' }).name).toBe('mine');
    expect(new Broadcast('news', { queue: 'mine', unique: true }).name).toMatch(/^mine\.[0-9a-f-]{36}$/);
  });

  test('can be selected or excluded by its alias or queue name, also in a dict', () => {
    const settings = { task_queues: { any: new Broadcast('news', { queue: 'n1' }), a: {} } };
    expect(select(settings, ['news'])).toEqual(['n1']);
    expect(select(settings, undefined, ['news'])).toEqual(['a']);
    expect(select(settings, undefined, ['n1'])).toEqual(['a']);
  });
});

describe('an unconfigured queue', () => {
  test('is created with a direct exchange and a routing key of the same name', () => {
    const queues = create();
    expect(queues.has('new')).toBe(false);
    expect(queues.get('new')).toEqual(direct('new'));
    expect(queues.has('new')).toBe(true);
  });

  test('is not consumed just because a task was sent to it', () => {
    const queues = create({ task_queues: ['a'] });
    queues.get('celery');
    expect(queues.select({ nodename: 'w@h' }).map(({ name }) => name)).toEqual(['a']);
  });

  test('is created with the type in task_create_missing_queue_exchange_type', () => {
    expect(create({ task_create_missing_queue_exchange_type: 'fanout' }).get('new').exchangeType).toBe('fanout');
  });

  test('is rejected with a list of the known queues if task_create_missing_queues is off', () => {
    const queues = create({ task_create_missing_queues: false, task_queues: ['mails', new Broadcast('news')] });
    expect(queues.find('mail')).toBeUndefined();
    expect(() => queues.get('mail')).toThrow(ConfigError);
    expect(() => queues.get('mail')).toThrow(
      'unknown queue "mail" (known: mails, news), did you mean "mails"? Add it to task_queues, or set task_create_missing_queues to true',
    );
    expect(() => queues.select({ include: ['mails', 'x'], nodename: 'w@h' })).toThrow('unknown queue "x"');
  });
});

describe('a worker', () => {
  const settings = { task_queues: ['a', 'b', 'c'] };

  test('consumes all configured queues by default', () => expect(select(settings)).toEqual(['a', 'b', 'c']));
  test('consumes each queue in -Q once, and creates missing ones', () =>
    expect(select(settings, ['b', 'new', 'b'])).toEqual(['b', 'new']));
  test('consumes all queues except those in -X', () =>
    expect(select(settings, undefined, ['b', 'unknown'])).toEqual(['a', 'c']));
  test('consumes the queues that are in -Q but not in -X', () =>
    expect(select(settings, ['a', 'b'], ['b'])).toEqual(['a']));
  test('throws if -X excludes every queue', () =>
    expect(() => select(settings, ['a', 'b'], ['a', 'b'])).toThrow(
      'no queue is left to consume: -X excludes a, b of a, b',
    ));

  test('also consumes its direct queue with worker_direct, regardless of -Q', () => {
    const selected = create({ ...settings, worker_direct: true }).select({ include: ['a'], nodename: 'w1@host' });
    expect(selected).toEqual([direct('a'), direct('w1@host.dq2', 'C.dq2', 'w1@host')]);
  });
});

describe('invalid queue settings are rejected', () => {
  test.each<[string, unknown]>([
    ['task_queues must be a list of queues or a dict by name, not 5', 5],
    ['task_queues: a queue in a list needs a name', [{}]],
    ['task_queues: must be an object of name', [7]],
    ['task_queues: must be an object of name', ['']],
    ['task_queues: queue "q": must be an object of name', { q: null }],
    ['task_queues: queue "q": unknown field "exchang", did you mean "exchange"?', { q: { exchang: 'x' } }],
    ['task_queues: queue "q": routingKey must be a string, not 5', [{ name: 'q', routing_key: 5 }]],
    ['task_queues: queue "q": exchange must be a name or an exchange with a name, not 5', [{ name: 'q', exchange: 5 }]],
    [
      'task_queues: queue "q": unknown exchange type "headers" (known: direct, topic, fanout)',
      { q: { exchange: 'x', exchange_type: 'headers' } },
    ],
    ['task_queues: queue "q": exchange_type "topic" needs an exchange: name it too', { q: { exchange_type: 'topic' } }],
    ['task_queues: queue "q": unknown field "typ", did you mean "type"?', [{ name: 'q', exchange: { typ: 1 } }]],
    ['delivery_mode must be 1 (transient) or 2 (persistent), not 3', { q: { delivery_mode: 3 } }],
    ['bindings: each needs an exchange', [{ name: 'q', bindings: [{ routing_key: 'x' }] }]],
    ['task_queues: queue "q": bindings must be a list', [{ name: 'q', bindings: 'x' }]],
    ['task_queues: queue "q" is declared twice', ['q', { name: 'q' }]],
    [
      'queue "b": its exchange "x" is topic here, and direct for another queue',
      { a: { exchange: 'x' }, b: { exchange: 'x', exchange_type: 'topic' } },
    ],
  ])('%s', (message, task_queues) => {
    expect(() => create({ task_queues })).toThrow(ConfigError);
    expect(() => create({ task_queues })).toThrow(message);
  });

  test('an unknown type of the default exchange', () => {
    expect(() => create({ task_default_exchange_type: 'x' })).toThrow(
      'task_default_exchange_type: unknown exchange type "x"',
    );
  });
});
