import { expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';

test("the broker's key names match kombu's", () => {
  const keys = new BrokerKeys();
  expect([keys.list('celery', 0), keys.list('celery', 3), keys.binding('celery')]).toEqual([
    'celery',
    'celery\x06\x163',
    '_kombu.binding.celery',
  ]);
  expect([keys.unacked, keys.unackedIndex, keys.unackedMutex]).toEqual(['unacked', 'unacked_index', 'unacked_mutex']);
});

test("transport options rename the broker's keys, and the global prefix applies to all of them", () => {
  const keys = new BrokerKeys({
    globalKeyprefix: 'p-',
    separator: ':',
    unackedKey: 'u',
    unackedIndexKey: 'ui',
    unackedMutexKey: 'um',
  });
  expect([keys.list('q', 0), keys.list('q', 9), keys.binding('e')]).toEqual(['p-q', 'p-q:9', 'p-_kombu.binding.e']);
  expect([keys.unacked, keys.unackedIndex, keys.unackedMutex]).toEqual(['p-u', 'p-ui', 'p-um']);
});

test("celeriac's own keys are distinct, and start with the global prefix and celeriac:", () => {
  const keys = new BrokerKeys({ globalKeyprefix: 'p-' });
  const own = [
    keys.members,
    keys.quarantine,
    keys.member('i'),
    keys.answers('i'),
    keys.held('i'),
    keys.inbox('i', 'q'),
    keys.aside('i'),
    keys.consumers('q'),
    keys.parked('q'),
  ];
  for (const key of own) expect(key).toMatch(/^p-celeriac:/);
  expect(new Set(own).size).toBe(own.length);
});
