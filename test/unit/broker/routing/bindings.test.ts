import { describe, expect, test } from '@jest/globals';
import { EventEmitter } from 'node:events';
import {
  bindingMember,
  Bindings,
  bindingsOf,
  matchBindings,
  parseBinding,
  topicPattern,
} from '../../../../src/broker/routing/bindings.ts';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import type { QueueDeclaration } from '../../../../src/broker/routing/queue.ts';
import type { RedisArgument, RedisCommand, RedisPort, Script } from '../../../../src/redis/base/port.ts';

const keys = new BrokerKeys();
const topic = (key: string, queue: string) => ({ routingKey: key, pattern: topicPattern(key), queue });
const direct = (key: string, queue: string) => ({ routingKey: key, pattern: '', queue });

describe('a binding', () => {
  test('is written with two separators, as kombu writes it', () => {
    expect(bindingMember(keys, direct('celery', 'celery'))).toBe('celery\x06\x16\x06\x16celery');
    expect(bindingMember(keys, topic('worker.#', 'celeryev.1'))).toBe(
      'worker.#\x06\x16^worker\\..*?$\x06\x16celeryev.1',
    );
  });

  test('is written with the separator of the transport options', () => {
    expect(bindingMember(new BrokerKeys({ separator: ':' }), direct('k', 'q'))).toBe('k::q');
  });

  test('is parsed back, unless it has too few parts', () => {
    const binding = topic('a.*', 'q');
    expect(parseBinding(keys, bindingMember(keys, binding))).toEqual(binding);
    expect(parseBinding(keys, 'a\x06\x16b')).toBeUndefined();
  });

  test("of a queue with explicit bindings is stored under the binding's exchange, not the queue's", () => {
    const queue: QueueDeclaration = {
      name: 'q',
      exchange: 'celery',
      exchangeType: 'direct',
      routingKey: 'celery',
      bindings: [
        { exchange: 'media', exchangeType: 'topic', routingKey: 'a.#' },
        { exchange: 'other', exchangeType: 'direct', routingKey: 'z' },
      ],
    };
    expect(bindingsOf(new BrokerKeys({ globalKeyprefix: 'p:' }), queue)).toMatchObject([
      { key: 'p:_kombu.binding.media', member: 'a.#\x06\x16^a\\..*?$\x06\x16q' },
      { key: 'p:_kombu.binding.other', member: 'z\x06\x16\x06\x16q' },
    ]);
  });
});

describe('a key of a topic binding', () => {
  test.each([
    ['a-b_c d', '^a\\-b\\_c\\ d$'],
    ['naïve.b2', '^naïve\\.b2$'],
    ['a#b.c*', '^a#b\\.c*$'],
    ['\0', '^\\000$'],
    ['', '^$'],
    ['a.*', '^a\\.[^\\.]+$'],
    ['a.#', '^a\\..*?$'],
  ])('%j is escaped word by word', (key, pattern) => {
    expect(topicPattern(key)).toBe(pattern);
  });
});

describe('a message', () => {
  const bindings = [direct('k', 'd'), topic('k.#', 't'), direct('k', 'd2')];

  test('through a direct exchange reaches the queues bound with exactly its routing key', () => {
    expect(matchBindings(bindings, 'direct', 'k')).toEqual(['d', 'd2']);
    expect(matchBindings(bindings, 'direct', 'k.1')).toEqual([]);
  });

  test('through a fanout exchange reaches all bound queues', () => {
    expect(matchBindings(bindings, 'fanout', 'whatever')).toEqual(['d', 't', 'd2']);
  });

  test('through an undeclared exchange is matched by the type of each binding', () => {
    expect(matchBindings(bindings, undefined, 'k.1')).toEqual(['t']);
    expect(matchBindings(bindings, undefined, 'k')).toEqual(['d', 'd2']);
  });

  test('reaches a queue only once, even if two bindings match', () => {
    expect(matchBindings([topic('#', 'q'), topic('a.*', 'q')], 'topic', 'a.b')).toEqual(['q']);
  });

  test('skips a binding whose pattern is not a valid regular expression', () => {
    expect(matchBindings([{ routingKey: 'x', pattern: '^(', queue: 'q' }], 'topic', 'x')).toEqual([]);
  });
});

describe('declaring a queue', () => {
  class FakeRedis extends EventEmitter {
    readonly sent: RedisCommand[] = [];
    members: string[] = [];
    command(...command: RedisCommand): Promise<unknown> {
      this.sent.push(command);
      return Promise.resolve(command[0] === 'SMEMBERS' ? this.members : 1);
    }

    run(script: Script, names: readonly string[], args: readonly RedisArgument[]): Promise<unknown> {
      this.sent.push([script.name, ...names, ...args]);
      return Promise.resolve(1);
    }
  }
  const queue: QueueDeclaration = { name: 'm', exchange: 'media', exchangeType: 'topic', routingKey: 'video.#' };
  const TABLE = '_kombu.binding.media';
  const create = (): { redis: FakeRedis; bindings: Bindings } => {
    const redis = new FakeRedis();
    return { redis, bindings: new Bindings(redis as unknown as RedisPort, keys) };
  };

  test('writes its binding once per connection', async () => {
    const { redis, bindings } = create();
    expect(bindings.isDeclared(queue)).toBe(false);
    await bindings.declare(queue);
    await bindings.declare({ ...queue });
    expect(bindings.isDeclared(queue)).toBe(true);
    expect(redis.sent).toEqual([
      ['bind', TABLE, 'video.#\x06\x16^video\\..*?$\x06\x16m', '_kombu.binding_permanent.media'],
    ]);
    redis.emit('lost', null);
    expect(bindings.isDeclared(queue)).toBe(false);
    await bindings.declare(queue);
    expect(redis.sent).toHaveLength(2);
  });

  test('records the type of its exchange', async () => {
    const { bindings } = create();
    expect(bindings.typeOf('media')).toBeUndefined();
    await bindings.declare(queue);
    expect(bindings.typeOf('media')).toBe('topic');
  });

  test('is undone by remove, and can be done again', async () => {
    const { redis, bindings } = create();
    await bindings.declare(queue);
    await bindings.remove(queue);
    await bindings.declare(queue);
    expect(redis.sent.map(([name]) => name)).toEqual(['bind', 'unbind', 'bind']);
  });

  test('is repeated only when a message needs a binding that is missing from Redis', async () => {
    const { redis, bindings } = create();
    await bindings.declare(queue);
    redis.members = ['x\x06\x16^x$\x06\x16other'];
    expect(await bindings.lookup('media', 'audio.1')).toEqual([]);
    expect(redis.sent.map(([name]) => name)).toEqual(['bind', 'SMEMBERS']);
    expect(await bindings.lookup('media', 'video.1')).toEqual(['m']);
    expect(redis.sent.map(([name]) => name)).toEqual(['bind', 'SMEMBERS', 'SMEMBERS', 'bind']);
  });

  test('is not needed for the anonymous exchange, which routes without a Redis lookup', async () => {
    const { redis, bindings } = create();
    expect(await bindings.lookup('', 'q')).toEqual(['q']);
    expect(redis.sent).toEqual([]);
    redis.members = ['x\x06\x16\x06\x16q1', 'rubbish'];
    expect(await bindings.lookup('e', 'x')).toEqual(['q1']);
  });
});
