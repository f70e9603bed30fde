import { describe, expect, test } from '@jest/globals';
import { DecodeError } from '../../../src/errors.ts';
import { decodeEnvelope } from '../../../src/protocol/envelope.ts';
import { validateEnvelope } from '../../../src/protocol/validate-envelope.ts';

const ENVELOPE =
  '{"body": "W10=", "headers": {"task": "t"}, "properties": {"delivery_info": {"exchange": ""}, "delivery_tag": "x"}}';
const withHeaders = (headers: string): string => ENVELOPE.replace('{"task": "t"}', headers);
const withProperties = (properties: string): string =>
  ENVELOPE.replace(/"properties": .*\}/, `"properties": ${properties}}`);

describe('validateEnvelope', () => {
  const typed = (type: string, value: string): string =>
    withHeaders(`{"s": {"__type__": "${type}", "__value__": ${value}}}`);
  const nested = (depth: number): string => withHeaders(`{"d": ${'['.repeat(depth)}${']'.repeat(depth)}}`);

  test.each([
    ENVELOPE,
    ENVELOPE.replace(' "headers": {"task": "t"},', ''),
    withHeaders('{"n": NaN, "i": -Infinity, "e": 1e999}'),
    withHeaders(`{"n": ${'9'.repeat(4300)}}`),
    withHeaders(`{"f": ${'9'.repeat(5000)}.0}`),
    nested(98),
    withHeaders(`{"argsrepr": "${'[{'.repeat(200)}"}`),
    withProperties('{"delivery_tag": "\\u00e9"}'),
    typed('datetime', '"2026-01-02T03:04:05Z"'),
    typed('uuid', '{"hex": "12345678123456781234567812345678"}'),
    withHeaders('{"__type__": "x", "__value__": 1, "third": 1}'),
    withHeaders('{"surrogate": "\\ud800"}'),
    withProperties('{"delivery_info": {}, "delivery_tag": "x", "priority": "high"}'),
    withProperties('{"delivery_info": {}, "delivery_tag": "x", "priority": NaN}'),
    `  ${ENVELOPE}\n`,
  ])('accepts %s', (raw) => {
    expect(() => validateEnvelope(raw)).not.toThrow();
    expect(() => validateEnvelope(Buffer.from(raw))).not.toThrow();
  });

  test.each([
    ['invalid JSON', '{"body": '],
    ['a list', '[]'],
    ['trailing text', `${ENVELOPE},`],
    ['Python words', withHeaders('{"a": nan}')],
    ['hexadecimal numbers', withHeaders('{"a": 0x1F}')],
    ['an integer of 4301 digits', withHeaders(`{"n": -${'9'.repeat(4301)}}`)],
    ['deep nesting', nested(99)],
    ['very deep nesting', nested(200_000)],
    ['an integer of 4301 digits under a key that is repeated', withHeaders(`{"n": ${'9'.repeat(4301)}, "n": 1}`)],
    [
      'an invalid typed value under a key that is repeated',
      withHeaders('{"n": {"__type__": "x", "__value__": 1}, "n": 1}'),
    ],
    ['the same with an escape in __type__', withHeaders('{"n": {"__t\\u0079pe__": "x", "__value__": 1}, "n": 1}')],
    ['deep nesting under a key that is repeated', nested(5000).replace('"properties"', '"headers": {}, "properties"')],
    ['no body', ENVELOPE.replace('"body"', '"text"')],
    ['headers that are a list', withHeaders('[["task", "t"]]')],
    ['headers of an extended type', withHeaders('{"__type__": "datetime", "__value__": "2026-01-02"}')],
    [
      'headers of an extended type with escaped keys',
      withHeaders('{"\\u005f_type__": "bytes", "__v\\u0061lue__": "x"}'),
    ],
    ['an unknown type', typed('set', '[1]')],
    ['an invalid date', typed('datetime', '"yesterday"')],
    ['an invalid decimal', typed('decimal', '"one"')],
    ['no properties', ENVELOPE.replace('"properties"', '"props"')],
    ['properties that are null', withProperties('null')],
    ['delivery_info that is null', withProperties('{"delivery_info": null, "delivery_tag": "x"}')],
    ['no delivery tag', withProperties('{"delivery_info": {}}')],
    ['a delivery tag that is a number', withProperties('{"delivery_info": {}, "delivery_tag": 1}')],
    ['a delivery tag with a lone surrogate', withProperties('{"delivery_info": {}, "delivery_tag": "\\ud800"}')],
    ['an infinite priority', withProperties('{"delivery_info": {}, "delivery_tag": "x", "priority": -1e999}')],
    [
      'an infinite decimal as priority',
      withProperties('{"delivery_tag": "x", "priority": {"__type__": "decimal", "__value__": "Infinity"}}'),
    ],
    ['a byte order mark', `\ufeff${ENVELOPE}`],
    ['a control character', withHeaders('{"a": "\n"}')],
  ])('refuses %s with a DecodeError', (_reason, raw) => {
    expect(() => validateEnvelope(raw)).toThrow(DecodeError);
    expect(() => validateEnvelope(Buffer.from(raw))).toThrow(DecodeError);
  });

  test('accepts an envelope without delivery_info, which kombu can still restore', () => {
    expect(() => validateEnvelope(withProperties('{"delivery_tag": "x"}'))).not.toThrow();
  });

  test('distinguishes a real replacement character from invalid UTF-8', () => {
    const real = Buffer.from(withHeaders('{"a": "\ufffd"}'));
    const damaged = Buffer.concat([real.subarray(0, 10), Buffer.from([0xc3]), real.subarray(10)]);
    expect(() => validateEnvelope(real)).not.toThrow();
    expect(() => validateEnvelope(damaged)).toThrow('not valid UTF-8');
  });

  test('returns the text unchanged, and the parsed envelope', () => {
    const raw = withHeaders('{"argsrepr": "(\'é\', \'\\u6f22\')"}');
    expect(validateEnvelope(Buffer.from(raw))).toEqual({ raw, envelope: decodeEnvelope(raw), isRewritten: false });
  });

  test.each([
    [withHeaders('null'), withHeaders('{}')],
    [withHeaders('{"a": 1}, "headers": null'), withHeaders('{"a": 1}, "headers": {}')],
  ])('replaces the null headers of %s', (message, raw) => {
    expect(validateEnvelope(message)).toEqual({ raw, envelope: decodeEnvelope(raw), isRewritten: true });
  });
});
