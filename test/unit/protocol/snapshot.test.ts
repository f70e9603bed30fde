/** A snapshot is written as its original was at the time of the copy. */
import { expect, test } from '@jest/globals';
import { DateTime, Decimal, registerType } from '../../../src/index.ts';
import { forwarded, loadsCall } from '../../../src/protocol/forwarding.ts';
import { dumps } from '../../../src/protocol/serializers/json.ts';
import { encodePayload } from '../../../src/protocol/serializers/serializers.ts';
import { snapshot } from '../../../src/protocol/snapshot.ts';

class Row {
  tags = ['a'];
  readonly #secret = 7;
  secret(): number {
    return this.#secret;
  }
}

class Day {
  #number = 1;
  next(): void {
    this.#number += 1;
  }
  toJSON(): string {
    return `day ${this.#number}`;
  }
}

class Money {
  cents: number;
  constructor(cents: number) {
    this.cents = cents;
  }
}
registerType(
  Money,
  'money',
  ({ cents }) => cents,
  (cents: number) => new Money(cents),
);

const changing = <Value>(value: Value, change: (value: Value) => unknown): [unknown, () => unknown] => [
  value,
  () => change(value),
];

test.each<[string, string, unknown, () => unknown]>([
  ['a nested list', 'json', ...changing({ rows: [[1]] }, ({ rows }) => rows[0]?.push(2))],
  [
    'a key __proto__',
    'json',
    ...changing(JSON.parse('{"__proto__": [1]}') as Record<string, number[]>, (each) => Object.values(each)[0]?.pop()),
  ],
  ['a Map', 'json', ...changing(new Map([['a', [1]]]), (map) => map.get('a')?.pop())],
  ['a Set', 'pickle', ...changing(new Set([1]), (set) => set.clear())],
  ['a Date', 'json', ...changing(new Date(0), (date) => date.setTime(1))],
  ["Python's datetime", 'json', ...changing(new DateTime('2026-01-02T03:04:05.000006'), (date) => date.setTime(1))],
  ['bytes', 'msgpack', ...changing(new Uint8Array([1]), (bytes) => bytes.fill(2))],
  ['a Decimal', 'json', ...changing([new Decimal('1.10')], (list) => list.pop())],
  ['an instance', 'yaml', ...changing(new Row(), (row) => row.tags.pop())],
  ['an instance with toJSON', 'json', ...changing(new Day(), (day) => day.next())],
  ['a registered type', 'json', ...changing(new Money(5), (money) => (money.cents = 6))],
])('the snapshot of %s in %s ignores later changes', (_, serializer, value, change) => {
  const [before, copy] = [encodePayload(value, serializer), snapshot(value)];
  change();
  expect(encodePayload(value, serializer)).not.toEqual(before);
  expect(encodePayload(copy, serializer)).toEqual(before);
});

test('the snapshot of an instance has its class, and its methods work', () => {
  const copy = snapshot(new Row());
  expect([copy instanceof Row, copy.secret()]).toEqual([true, 7]);
});

test('the serializer refuses a snapshot as it refuses the original', () => {
  const cycle: unknown[] = [];
  cycle.push({ cycle });
  const broken = {
    get row(): never {
      throw new Error('not loaded');
    },
  };
  expect(() => dumps(snapshot(cycle))).toThrow('it contains itself');
  expect(() => dumps(snapshot([broken]))).toThrow('not loaded');
  expect(() => dumps(snapshot([Promise.resolve()]))).toThrow('value[0]: a Promise is not serializable');
  expect(() => dumps(snapshot([new Error('x')]))).toThrow('is not serializable');
});

test('the snapshot of a signature that is only passed on stays verbatim', () => {
  const [, , { chain }] = loadsCall('[[], {}, {"chain": [{"args": [2.0]}]}]') as [
    unknown,
    unknown,
    { chain: unknown[] },
  ];
  expect(dumps(forwarded(snapshot(chain)))).toBe('[{"args": [2.0]}]');
});
