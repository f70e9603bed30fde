/** A message that is moved to another broker keeps its text, except for the delivery tag and renamed queues. */
import { expect, test } from '@jest/globals';
import { readdress } from '../../../src/protocol/readdress.ts';

const message = (tag: string, exchange: string, key: string): string =>
  `{"headers": {"n": 1.0, "delivery_tag": "own"}, "properties": {"delivery_info": {"routing_key": ${key}, "x": 1e2, "exchange": ${exchange}}, "delivery_tag": ${tag}}, "body": "\\u00e9"}`;
const latin1 = (text: string): string => Buffer.from(text).toString('latin1');

test('readdress replaces the delivery tag and changes nothing else', () => {
  expect(readdress(message('"a"', '""', '"celery"'), 'b', new Map())).toBe(message('"b"', '""', '"celery"'));
});

test('readdress renames the exchange and routing key with the queue, however they are escaped', () => {
  const renamed = new Map([['märz', 'april ü']]);
  const raw = latin1(message('"a"', '"märz"', '"m\\u00e4rz"'));
  expect(readdress(raw, 'b', renamed)).toBe(message('"b"', '"april \\u00fc"', '"april \\u00fc"'));
});

test('readdress does not add a missing exchange or routing key', () => {
  const raw = '{"properties": {"delivery_info": {}, "delivery_tag": "a"}}';
  expect(readdress(raw, 'b', new Map([['', 'x']]))).toBe(raw.replace('"a"', '"b"'));
  expect(() => readdress('{"properties": 1}', 'b', new Map())).toThrow('properties');
});
