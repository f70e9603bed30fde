import { describe, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { Sources, type QueueOrderStrategy } from '../../../../src/broker/base/sources.ts';

const keys = new BrokerKeys({ separator: ':' });
const create = (strategy: QueueOrderStrategy, queues: readonly string[], steps: readonly number[] = [0, 3]): Sources =>
  new Sources(keys, steps, strategy, queues);

describe('the order in which queue lists are consumed', () => {
  test('higher-priority lists of all queues come before any lower-priority list', () => {
    expect(create('round_robin', ['b', 'a']).lists).toEqual(['b', 'a', 'b:3', 'a:3']);
  });

  test('round_robin: queues of the same priority are consumed alternately', () => {
    expect(create('round_robin', ['b', 'a']).withInboxes([]).width).toBe(2);
  });

  test('priority: as declared, each list emptied before the next', () => {
    const sources = create('priority', ['b', 'a']);
    expect([sources.lists, sources.withInboxes([]).width]).toEqual([['b', 'a', 'b:3', 'a:3'], 1]);
  });

  test('sorted: by name, each list emptied before the next', () => {
    const sources = create('sorted', ['b', 'a']);
    expect([sources.lists, sources.withInboxes([]).width]).toEqual([['a', 'b', 'a:3', 'b:3'], 1]);
  });

  test('there are no lists if there are no queues', () => {
    const { keys: lists, width } = create('round_robin', []).withInboxes([]);
    expect([lists, width]).toEqual([[], 1]);
  });
});

describe('each queue list', () => {
  test('maps back to its queue, even with a key prefix and a separator in the name', () => {
    const prefixed = new Sources(new BrokerKeys({ globalKeyprefix: 'p' }), [0, 9], 'round_robin', ['a\x06\x16b']);
    expect(prefixed.lists.map((list) => prefixed.queueOf(list))).toEqual(['a\x06\x16b', 'a\x06\x16b']);
  });

  test('comes with its queue name, both plain and JSON-encoded', () => {
    const { queues, queuesJson } = create('round_robin', ['ü', 'a'], [0]).withInboxes([]);
    expect([queues, queuesJson]).toEqual([
      ['ü', 'a'],
      ['"ü"', '"a"'],
    ]);
  });
});

describe("a worker's private lists of already popped messages", () => {
  test('come before all queues in the fetch order, repeated to fill one round-robin cycle', () => {
    const lists = create('round_robin', ['a', 'b', 'c'], [0]).withInboxes([['in:b', 'b']]);
    expect(lists.keys).toEqual(['in:b', 'in:b', 'in:b', 'a', 'b', 'c']);
    expect(lists.queues).toEqual(['b', 'b', 'b', 'a', 'b', 'c']);
    expect(lists.width).toBe(3);
  });
});

describe('an idle worker', () => {
  test('watches all lists if there are few', () => {
    expect(create('round_robin', ['a', 'b']).watched()).toEqual(['a', 'b', 'a:3', 'b:3']);
  });

  test('with many lists watches only the first priority step and the lists that had messages', () => {
    const sources = create('round_robin', ['a', 'b', 'c'], [0, 3, 6]);
    expect(sources.watched()).toEqual(['a', 'b', 'c']);
    sources.markSeen('c:6');
    sources.markSeen('unknown');
    expect(sources.watched()).toEqual(['a', 'b', 'c', 'c:6']);
  });

  test('watches at most 32 lists and polls the rest', () => {
    const many = Array.from({ length: 50 }, (_, i) => `q${String(i)}`);
    const sources = create('round_robin', many, [0, 3]);
    expect(sources.watched()).toHaveLength(32);
    expect(sources.polled(sources.watched())).toHaveLength(68);
  });

  test('does not poll priority lists that were never used', () => {
    const sources = create('round_robin', ['a', 'b', 'c'], [0, 3, 6]);
    expect(sources.polled(sources.watched())).toEqual([]);
  });
});
