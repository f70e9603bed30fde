/**
 * Unique keys under worker crashes, lost replies and purges. A simulated broker runs the real scripts in a real Redis.
 */
import { expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import type { EnteringCall, UniqueCall } from '../../../../src/features/admission/unique/scripts.ts';
import type { OnDuplicate } from '../../../../src/tasks/options/feature-types.ts';
import { uniqueSends, type UniqueSends } from '../../../../src/features/admission/unique/sending.ts';
import { blockerOf, takenKeys, Uniques } from '../../../../src/features/admission/unique/uniques.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { testPort } from '../../../support/channel.ts';
import { useRedis } from '../../../support/fixture.ts';
import { seededRandom } from '../../../support/random.ts';
import { until } from '../../../support/until.ts';
import { admissionKeys } from '../../../../src/features/admission/keys.ts';
import { SendMarks } from '../../../../src/broker/routing/send-marks.ts';

const keys = new BrokerKeys();
const settings = { keys, prioritySteps: [0] };
const server = useRedis();

type Place = 'queue' | 'waiting' | 'reserved' | 'running' | 'ran' | 'duplicate' | 'purged' | 'lost';
const ENDS: ReadonlySet<Place> = new Set(['ran', 'duplicate', 'purged', 'lost']);

interface Kind {
  readonly mode: OnDuplicate;
  readonly until: 'done' | 'started';
  readonly acksLate: boolean;
  readonly isStamped: boolean;
}

interface Message {
  readonly k: string;
  readonly id: string;
  readonly kind: Kind;
  readonly sentAt: string;
  /** The length of this key's list in `Broker.ran` when the message was sent. */
  readonly after: number;
  tag: string;
  place: Place;
  worker: string;
  /** The unique key that the message has claimed. */
  claim: UniqueCall | undefined;
  wasTaken: boolean;
  /** The serialized message in the queue. */
  text: string;
  /** Another call was rejected as a duplicate of this one. */
  isRival: boolean;
  isRedelivered: boolean;
  isRetry: boolean;
  /** A step is in progress for this message. */
  isBusy: boolean;
}

/** Returns a serialized envelope, split at the place where the send time is inserted. */
function envelopeOf(id: string, tag: string): [head: string, tail: string] {
  const properties = { delivery_tag: tag, delivery_info: { exchange: '', routing_key: 'q' }, body_encoding: 'base64' };
  const envelope = { body: '', 'content-type': 'application/json', 'content-encoding': 'utf-8', properties };
  return JSON.stringify({ ...envelope, headers: { id, task: 't', at: '@' } }).split('@') as [string, string];
}

class Broker {
  readonly messages: Message[] = [];
  /** The ids of each key in the order in which they ended or, with `until: 'started'`, in which they started. */
  readonly ran = new Map<string, string[]>();
  readonly faults: string[] = [];
  workers: string[] = [];
  readonly #redis: RedisPort;
  readonly #uniques: Uniques;
  readonly #sends: UniqueSends;
  readonly #below: (limit: number) => number;
  readonly #ghosts: UniqueCall[] = [];
  /** Ids of the calls that have an outcome. */
  readonly #ended = new Set<string>();
  #count = 0;

  constructor(redis: RedisPort, below: (limit: number) => number) {
    this.#redis = redis;
    this.#uniques = new Uniques(redis, settings);
    this.#sends = uniqueSends(new SendMarks(redis, keys), keys);
    this.#below = below;
  }

  async join(): Promise<void> {
    const worker = `w${(this.#count += 1)}`;
    await this.#redis.command('ZADD', keys.members, 1e11, worker);
    await this.#redis.command('ZADD', keys.consumers('q'), 1e11, worker);
    this.workers.push(worker);
  }

  async send(k: string, kind: Kind): Promise<Message> {
    const id = `m${(this.#count += 1)}`;
    // Read this first, because other calls may start during the send.
    const after = this.ran.get(k)?.length ?? 0;
    const text = kind.isStamped ? await this.#sendAsClient(k, id) : envelopeOf(id, id).join('');
    if (!kind.isStamped) await this.#redis.command('LPUSH', 'q', text);
    const message: Message = {
      ...{ k, id, kind, text, after, sentAt: /"at":"([\d.]*)/u.exec(text)?.[1] ?? '' },
      ...{ tag: id, place: 'queue', worker: '', claim: undefined, isBusy: false },
      ...{ wasTaken: false, isRival: false, isRedelivered: false, isRetry: false },
    };
    this.messages.push(message);
    return message;
  }

  /** The messages whose next step can run now. */
  get open(): Message[] {
    return this.messages.filter(
      ({ isBusy, place, worker }) =>
        !isBusy && !ENDS.has(place) && (place === 'queue' || place === 'waiting' || this.workers.includes(worker)),
    );
  }

  /** Advances a message by one step. */
  async step(message: Message): Promise<void> {
    message.isBusy = true;
    const { place, wasTaken, isRival } = message;
    const rests = this.#below(20) > 0;
    if (place === 'queue' && !wasTaken && !isRival && this.#below(12) === 0) {
      message.place = 'purged';
      await this.#redis.command('LREM', 'q', 1, message.text);
    } else if (place === 'queue' || place === 'waiting') await this.#enter(message);
    else if (rests) await new Promise(setImmediate);
    else if (place === 'reserved') await this.#begin(message);
    else if (place === 'running') await this.#end(message);
    message.isBusy = false;
  }

  /** Simulates the expiry of a worker's lease, and the recovery of its messages. */
  async kill(worker: string): Promise<void> {
    this.workers = this.workers.filter((each) => each !== worker);
    const own = this.messages.filter((each) => each.worker === worker);
    await until('its calls are over', () => own.every((each) => !each.isBusy || each.worker !== worker));
    const stopped = own.filter((each) => each.worker === worker && ['reserved', 'running'].includes(each.place));
    const running = new Set(stopped.filter(({ place }) => place === 'running'));
    const calls = [...running].flatMap(({ claim }) => claim ?? []);
    // Other calls may start as soon as the worker's lease is deleted.
    for (const message of running) message.place = 'reserved';
    await this.#redis.command('ZREM', keys.members, worker);
    for (const message of stopped) {
      const isLost = running.has(message) && !message.kind.acksLate;
      await this.#endHold(message, !isLost);
      message.place = isLost ? 'lost' : 'queue';
      message.isRedelivered = true;
    }
    // The worker may only be stalled, and resume after its peers have taken over its messages.
    this.#ghosts.push(...calls);
  }

  async passTime(): Promise<void> {
    await this.#uniques.sweep(false);
    for (const call of this.#ghosts.splice(0)) {
      this.#ended.add(call.id);
      await this.#uniques.release({ ...call, run: 'ended', storesOutcome: true });
    }
  }

  async #sendAsClient(k: string, id: string): Promise<string> {
    await this.#sends.add({ key: k, id, tag: id, text: envelopeOf(id, id), queue: 'q', list: 'q', expiresAtMs: null });
    const listed = (await this.#redis.command('LRANGE', 'q', 0, 20)) as string[];
    return listed.find((text) => text.includes(`"${id}"`)) as string;
  }

  async #endHold({ tag, text }: Pick<Message, 'tag' | 'text'>, goesBack = false): Promise<void> {
    await this.#redis.transaction([
      ['HDEL', keys.unacked, tag],
      ['ZREM', keys.unackedIndex, tag],
      ...(goesBack ? [['RPUSH', 'q', text] as const] : []),
    ]);
  }

  async #enter(message: Message): Promise<void> {
    const worker = this.workers[this.#below(this.workers.length)] as string;
    const { sentAt, kind, isRetry, isRedelivered } = message;
    const isStarted = kind.until === 'started';
    message.worker = worker;
    message.wasTaken = true;
    await this.#redis.transaction([
      ['HSET', keys.unacked, message.tag, `[${message.text}, "", "q"]`],
      ['ZADD', keys.unackedIndex, 1, message.tag],
      ['LREM', 'q', 1, message.text],
    ]);
    const call = callOf(message);
    message.claim = undefined;
    const asked = { ...call, queue: 'q', sentAt, isRedelivered, origin: isRetry ? 'retry' : 'call' } as const;
    const entrance = await this.#twice(() => this.#uniques.enter(asked));
    if (entrance.kind === 'run') {
      message.claim = call;
      message.place = 'reserved';
    } else if (entrance.kind === 'wait') message.place = 'waiting';
    else if (entrance.kind === 'duplicate' || entrance.kind === 'ended') {
      if (isRetry) this.faults.push(`${message.id} is a retry, and was taken for a duplicate`);
      if (entrance.kind === 'ended' && !this.#ended.has(entrance.of))
        this.faults.push(`${message.id} is to end as ${entrance.of}, which has not run`);
      if (entrance.kind === 'ended' && isStarted && this.#ranOf(message).lastIndexOf(entrance.of) < message.after)
        this.faults.push(`${message.id} is to end as ${entrance.of}, which had started before it was sent`);
      for (const each of this.messages) each.isRival ||= entrance.of === each.id;
      message.place = 'duplicate';
      await this.#endHold(message);
      await this.#twice(() => this.#uniques.release({ ...call, instance: '', run: null, storesOutcome: false }));
    } else {
      this.faults.push(`${message.id} got the answer ${entrance.kind}`);
      message.place = 'lost';
    }
  }

  async #begin(message: Message): Promise<void> {
    const { kind, id } = message;
    if (kind.until === 'started' || !kind.acksLate) {
      const beginning = { ...callOf(message), isAcknowledged: !kind.acksLate, storesOutcome: true };
      if (!(await this.#twice(() => this.#uniques.begin(beginning))).mayStart) {
        await this.#endHold(message, true);
        message.place = 'queue';
        return;
      }
    }
    if (!kind.acksLate) await this.#endHold(message);
    const others = this.messages.filter(({ k, place }) => k === message.k && place === 'running');
    if (kind.until === 'started') {
      if (!message.isRetry) this.#ranOf(message).push(id);
    } else if (others.length > 0) this.faults.push(`${id} runs beside ${others.map((other) => other.id).join()}`);
    message.place = 'running';
  }

  async #end(message: Message): Promise<void> {
    const { k, id } = message;
    const ending = { ...message };
    // The handler has returned, so the next call may start as soon as Redis releases the key.
    message.place = 'reserved';
    const isRetried = this.#below(4) === 0;
    if (isRetried) {
      const tag = `${id}:${(this.#count += 1)}`;
      const text = envelopeOf(id, tag).join('');
      await this.#sends.add({ key: k, id, tag, text: [text], queue: 'q', list: 'q', expiresAtMs: null });
      Object.assign(message, { tag, text, isRetry: true, isRedelivered: false });
    } else {
      if (message.kind.until === 'done') this.#ranOf(message).push(id);
      this.#ended.add(id);
    }
    const run = isRetried ? null : 'ended';
    await this.#twice(() => this.#uniques.release({ ...callOf(ending), run, storesOutcome: true }));
    await this.#endHold(ending);
    message.place = isRetried ? 'queue' : 'ran';
  }

  /** Randomly repeats a call after a pause, as if its reply had been lost. */
  async #twice<T>(call: () => Promise<T>): Promise<T> {
    const first = await call();
    if (this.#below(3) > 0) return first;
    for (let pause = this.#below(10); pause > 0; pause -= 1) await new Promise(setImmediate);
    return call();
  }

  #ranOf({ k }: Message): string[] {
    const ran = this.ran.get(k) ?? [];
    this.ran.set(k, ran);
    return ran;
  }
}

function callOf({ k, id, tag, worker, kind }: Message): UniqueCall {
  return { key: k, id, tag, instance: worker, onDuplicate: kind.mode, isUntilStarted: kind.until === 'started' };
}

test.each([3, 10])(
  'under random crashes, unique calls never overlap, are never lost, and leave no key locked (seed %i)',
  async (seed) => {
    const redis = testPort(server.freshDb());
    const random = seededRandom(seed);
    const broker = new Broker(redis, (limit) => random.below(limit));
    for (let i = 0; i < 4; i += 1) await broker.join();
    const choices = [true, false];
    const kinds = (['done', 'started'] as const).flatMap((end) =>
      (['skip', 'join', 'after'] as const).flatMap((mode) =>
        choices.flatMap((acksLate) => choices.map((isStamped) => ({ mode, until: end, acksLate, isStamped }))),
      ),
    );
    const names = kinds.map((kind, i) => ({ kind, k: `k${i}` }));
    const work = async (isOver: () => boolean): Promise<void> => {
      while (!isOver()) {
        const { open } = broker;
        const next = open[random.below(open.length)];
        if (next === undefined) await new Promise(setImmediate);
        else await broker.step(next);
      }
    };
    let isSending = true;
    const over = (): boolean => !isSending && broker.messages.every(({ place }) => ENDS.has(place));
    const working = Promise.all(Array.from({ length: 8 }, () => work(over)));
    for (let i = 0; i < 15; i += 1) {
      // Send in bursts, some of which finish before the next one begins.
      for (let size = random.below(80); size > 0; size -= 1) {
        const { k, kind } = random.pick(names);
        await broker.send(k, kind);
      }
      await broker.join();
      await broker.kill(broker.workers[0] as string);
      await broker.passTime();
    }
    isSending = false;
    await working;
    expect(broker.faults).toEqual([]);
    for (const { k, kind } of names) {
      const { mode, acksLate, isStamped } = kind;
      const sent = broker.messages.filter((message) => message.k === k && message.place !== 'purged');
      if (!acksLate || sent.length === 0) continue;
      const ran = broker.ran.get(k) ?? [];
      // Each rejected call is a duplicate of a call that ran after it was sent.
      expect(sent.filter(({ after }) => after >= ran.length)).toEqual([]);
      // The last write wins, in whichever order they come.
      if (mode !== 'after' || !isStamped) continue;
      if (kind.until === 'done') expect([k, ran.at(-1)]).toEqual([k, sent.at(-1)?.id]);
      else expect(ran).toContain(sent.at(-1)?.id);
    }
    // Lost messages hold no key.
    const last = await Promise.all(
      names.map(({ k, kind }) => broker.send(k, { ...kind, acksLate: true, isStamped: true })),
    );
    await Promise.all(Array.from({ length: 8 }, () => work(() => last.every(({ place }) => ENDS.has(place)))));
    expect(last.filter(({ place }) => place !== 'ran' && place !== 'purged')).toEqual([]);
  },
);

test('a corrupt unique key in Redis does not prevent other tasks from starting', async () => {
  const redis = testPort(server.freshDb());
  const uniques = new Uniques(redis, settings);
  await redis.command('HSET', `${keys.own}uniques`, 'damaged', 'no MessagePack');
  await redis.command('SADD', `${keys.own}unique:taken`, 'no string');
  const enter = (k: string): Promise<{ kind: string }> =>
    uniques.enter({
      key: k,
      id: k,
      tag: k,
      instance: 'w',
      onDuplicate: 'skip',
      isUntilStarted: false,
      queue: 'celery',
    });
  const [damaged, taken, other] = await Promise.allSettled([enter('damaged'), enter('taken'), enter('other')]);
  expect(damaged).toEqual({ status: 'fulfilled', value: { kind: 'run' } });
  expect(taken.status).toBe('rejected');
  expect(other).toEqual({ status: 'fulfilled', value: { kind: 'run' } });
});

/** Returns helpers for calls with one key, each received by a different live worker. */
function callsOn(redis: RedisPort, onDuplicate: OnDuplicate, isUntilStarted = false) {
  const uniques = new Uniques(redis, settings);
  const call = (id: string): UniqueCall => ({ key: 'k', id, tag: id, instance: `w${id}`, onDuplicate, isUntilStarted });
  const enter = async (id: string, more: Partial<EnteringCall> = {}): Promise<string> => {
    await redis.transaction([
      ['ZADD', keys.members, 1e11, `w${id}`],
      ['ZADD', keys.unackedIndex, 1, more.tag ?? id],
      ['HSET', keys.unacked, more.tag ?? id, '[]'],
    ]);
    const entrance = await uniques.enter({ ...call(id), queue: 'celery', ...more });
    return entrance.kind === 'ended' ? `ends as ${entrance.of}` : entrance.kind;
  };
  return { uniques, call, enter, enterAll: (ids: string) => Promise.all(Array.from(ids, (id) => enter(id))) };
}

test("with onDuplicate 'after', only the last of several concurrent calls keeps waiting", async () => {
  const redis = testPort(server.freshDb());
  const { enter, enterAll } = callsOn(redis, 'after');
  expect(await enter('runs')).toBe('run');
  await enterAll('abc');
  expect(await enterAll('abc')).toEqual(['duplicate', 'duplicate', 'wait']);
  const sentAt = String(Date.now() / 1000 + 60);
  await Promise.all(['d', 'e'].map((id) => enter(id, { sentAt })));
  expect(await Promise.all(['d', 'e'].map((id) => enter(id, { sentAt })))).toEqual(['duplicate', 'wait']);
});

test("with onDuplicate 'after', calls with the same id keep their order, and a superseded one stores no result", async () => {
  const redis = testPort(server.freshDb());
  const { enter } = callsOn(redis, 'after');
  const answers = [];
  for (const tag of ['1', '2', '3', '2', '3']) answers.push(await enter('same', { tag }));
  expect(answers).toEqual(['run', 'wait', 'wait', 'copy', 'wait']);
});

test("with onDuplicate 'after', queue order decides which call is newest, regardless of which is checked first", async () => {
  const redis = testPort(server.freshDb());
  const { uniques, call, enter } = callsOn(redis, 'after');
  const start = Date.now() * 1000;
  const from = (offset: number, isStamped = false) => ({
    position: start + offset,
    // It was sent long before any of these calls left the list.
    sentAt: isStamped ? String(start / 1e6 - 60) : undefined,
  });
  expect([await enter('b', from(2)), await enter('a', from(1))]).toEqual(['run', 'duplicate']);
  expect([await enter('d', from(4)), await enter('c', from(3))]).toEqual(['wait', 'duplicate']);
  expect([await enter('f', from(6, true)), await enter('d', from(4))]).toEqual(['wait', 'duplicate']);
  await uniques.release({ ...call('b'), run: 'ended', storesOutcome: true });
  expect(await enter('f', from(6, true))).toBe('run');
  await uniques.release({ ...call('f'), run: 'ended', storesOutcome: true });
  // A rerun in between does not make Redis forget which call was the newest.
  expect(await enter('rerun', { ...from(8), origin: 'rerun' })).toBe('run');
  await uniques.release({ ...call('rerun'), run: 'ended', storesOutcome: true });
  expect([await enter('e', from(5)), await enter('g', from(7))]).toEqual(['duplicate', 'run']);
});

test('a duplicate call becomes due immediately if its unique key was released just before it began to wait', async () => {
  const redis = testPort(server.freshDb());
  const { uniques, call, enterAll } = callsOn(redis, 'join');
  expect(await enterAll('ab')).toEqual(['run', 'wait']);
  expect(await blockerOf(redis, keys, { taskId: 'b', field: 'b' })).toEqual({ key: 'k', holder: 'a', isJoined: true });
  expect(await blockerOf(redis, keys, { taskId: 'a', field: 'a' })).toBeNull();
  await uniques.wake('k');
  for (const key of [keys.parked('celery'), keys.unackedIndex]) await redis.command('ZADD', key, 1e11, 'b');
  expect(await uniques.parked(call('b'))).toEqual({ isWoken: true });
  expect(Number(await redis.command('ZSCORE', keys.parked('celery'), 'b'))).toBeLessThan(1e10);
});

test("with until 'started', a duplicate call waits for the result of the original run, and runs itself if that run is lost", async () => {
  const redis = testPort(server.freshDb());
  const { uniques, call, enter, enterAll } = callsOn(redis, 'join', true);
  const start = async (id: string): Promise<void> => {
    // Call twice, as after a lost reply.
    for (let i = 0; i < 2; i += 1) await uniques.begin({ ...call(id), isAcknowledged: true, storesOutcome: true });
    await redis.command('ZREM', keys.unackedIndex, id);
    await redis.command('HDEL', keys.unacked, id);
  };
  const end = (id: string, run: 'ended' | null) => uniques.release({ ...call(id), run, storesOutcome: true });
  expect(await enterAll('abcd')).toEqual(['run', 'wait', 'wait', 'wait']);
  await start('a');
  expect(await enterAll('bcd')).toEqual(['wait', 'wait', 'wait']);
  // A later call starts concurrently, and ends first.
  expect(await enter('e')).toBe('run');
  await start('e');
  await end('e', 'ended');
  expect(await enter('b')).toBe('wait');
  expect(await takenKeys(redis, keys)).toEqual({});
  await redis.command('ZREM', keys.members, 'wa');
  await redis.command('DEL', admissionKeys.unique(keys, 'k'));
  expect(await enterAll('bcd')).toEqual(['run', 'wait', 'wait']);
  await start('b');
  // A retry counts as the same run.
  expect(await enter('b', { origin: 'retry' })).toBe('run');
  expect(await enter('c')).toBe('wait');
  await end('b', 'ended');
  expect(await enterAll('cd')).toEqual(['ends as b', 'ends as b']);
  for (const id of 'cd') await end(id, null);
  await uniques.sweep(false);
  expect(await redis.command('KEYS', `${keys.own}*-unique:*`)).toEqual([]);
  expect(await redis.command('HLEN', admissionKeys.uniques(keys))).toBe(0);
});

test.each([
  ['keeps the key for its message if that was requeued', true],
  ['releases the key if it still holds the message', false],
])("with onDuplicate 'after', a stalled worker that finishes a retry %s", async (_, isRequeued) => {
  const redis = testPort(server.freshDb());
  const { uniques, call, enter } = callsOn(redis, 'after');
  expect([await enter('old', { origin: 'retry' }), await enter('new')]).toEqual(['run', 'wait']);
  await redis.command('ZADD', keys.members, 1, 'wold');
  if (isRequeued) {
    await redis.command('HDEL', keys.unacked, 'old');
    await redis.command('RPUSH', 'celery', envelopeOf('old', 'old').join(''));
  } else await redis.command('ZADD', keys.held('wold'), 1, 'old');
  await uniques.release({ ...call('old'), run: 'ended', storesOutcome: true });
  if (isRequeued) {
    expect([await enter('new'), await enter('old', { origin: 'retry', isRedelivered: true })]).toEqual(['wait', 'run']);
    await uniques.release({ ...call('old'), run: 'ended', storesOutcome: true });
  }
  expect(await enter('new')).toBe('run');
  await redis.close();
});
