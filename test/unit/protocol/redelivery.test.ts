import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { DecodeError } from '../../../src/errors.ts';
import {
  entryText,
  markRedelivered,
  normalizeHeaders,
  unwrapEntry,
  parseEntry,
} from '../../../src/protocol/redelivery.ts';

const ENVELOPE =
  '{"body": "W10=", "headers": {"task": "t"}, "properties": {"delivery_info": {"exchange": ""}, "delivery_tag": "x"}}';
const withHeaders = (headers: string): string => ENVELOPE.replace('{"task": "t"}', headers);
const withProperties = (properties: string): string =>
  ENVELOPE.replace(/"properties": .*\}/, `"properties": ${properties}}`);

const members = fc.dictionary(fc.string(), fc.jsonValue());

/** Any JSON text of an envelope: values, white space, escapes and repeated keys as others may write them. */
const envelopes = (optionalMembers: fc.Arbitrary<Record<string, unknown> | undefined>, oldFlags: readonly unknown[]) =>
  fc
    .record({
      headers: optionalMembers,
      hadFlag: fc.constantFrom(...oldFlags),
      properties: members,
      deliveryInfo: optionalMembers,
      rest: members,
      indent: fc.constantFrom('', '  ', '\t'),
      escapesKeys: fc.boolean(),
    })
    .map(({ headers, hadFlag, properties, deliveryInfo, rest, indent, escapesKeys }) => {
      const flags = hadFlag === undefined ? {} : { redelivered: hadFlag };
      const info = deliveryInfo && { delivery_info: { ...flags, ...deliveryInfo } };
      const envelope = {
        ...rest,
        ...(headers && { headers: { ...headers, ...flags } }),
        properties: { ...properties, ...info, delivery_tag: 'x' },
      };
      if (info === undefined) delete (envelope.properties as Record<string, unknown>)['delivery_info'];
      if (headers === undefined) delete (envelope as Record<string, unknown>)['headers'];
      const text = JSON.stringify(envelope, null, indent);
      return escapesKeys ? text.replaceAll('"redelivered":', '"re\\u0064elivered":') : text;
    });

const anyEnvelope = envelopes(fc.option(members, { nil: undefined }), [
  undefined,
  true,
  false,
  null,
  'yes',
  [{ redelivered: 1 }],
]);

describe('markRedelivered', () => {
  test('sets both redelivered flags in any envelope', async () => {
    await fc.assert(
      fc.property(anyEnvelope, (raw) => {
        const expected = JSON.parse(raw) as Record<string, Record<string, unknown>>;
        const headers = (expected['headers'] ??= {});
        headers['redelivered'] = true;
        const properties = expected['properties'] ?? {};
        const info = (properties['delivery_info'] ??= {}) as Record<string, unknown>;
        info['redelivered'] = true;
        expect(JSON.parse(markRedelivered(raw))).toEqual(expected);
      }),
      { seed: 1, numRuns: 500 },
    );
  });

  test('changes the message text in at most two spots, and leaves the rest identical', async () => {
    const flag = /(, )?"redelivered": true/g;
    await fc.assert(
      fc.property(envelopes(members, [undefined]), (raw) => {
        // The edit can be reversed only if both objects exist and have no flag yet.
        fc.pre(raw.includes('"headers"') && raw.includes('"delivery_info"') && !raw.includes('elivered":'));
        const marked = markRedelivered(raw);
        expect(marked.replace(flag, '')).toBe(raw);
      }),
      { seed: 1, numRuns: 500 },
    );
  });

  test('is idempotent', async () => {
    await fc.assert(
      fc.property(anyEnvelope, (raw) => {
        const marked = markRedelivered(raw);
        expect(markRedelivered(marked)).toBe(marked);
      }),
      { seed: 1 },
    );
  });

  test('preserves non-ASCII bytes that were read as latin1', () => {
    const raw = withHeaders('{"naïve ☃": "😀", "n": 12345678901234567890.0}');
    const bytes = Buffer.from(raw);
    const marked = Buffer.from(markRedelivered(bytes.toString('latin1')), 'latin1');
    expect(marked.toString()).toBe(markRedelivered(raw));
    const invalid = Buffer.concat([Buffer.from('{"body":"'), Buffer.from([0xff, 0xfe]), bytes.subarray(10)]);
    expect(markRedelivered(invalid.toString('latin1'))).toContain('\xff\xfe');
  });

  test.each([
    [withHeaders('{}'), withHeaders('{"redelivered": true}')],
    [withHeaders('{ }'), withHeaders('{ "redelivered": true}')],
    [withHeaders('{"redelivered": {"redelivered": 0}}'), withHeaders('{"redelivered": true}')],
    [withHeaders('{"redelivered":false,"redelivered":null}'), withHeaders('{"redelivered":false,"redelivered":true}')],
    [
      withHeaders('{"x": "\\"redelivered\\": false"}'),
      withHeaders('{"x": "\\"redelivered\\": false", "redelivered": true}'),
    ],
    [withHeaders('null, "headers": {}'), withHeaders('null, "headers": {"redelivered": true}')],
    [
      withHeaders('{"n": NaN, "big": 9007199254740993}'),
      withHeaders('{"n": NaN, "big": 9007199254740993, "redelivered": true}'),
    ],
  ])('sets the redelivered flags in %s', (raw, expected) => {
    const info = '{"exchange": ""}';
    expect(markRedelivered(raw)).toBe(expected.replace(info, '{"exchange": "", "redelivered": true}'));
  });

  test.each([
    '',
    '[]',
    '{}',
    'null',
    '{"headers": {}',
    withHeaders('[]'),
    withHeaders('null'),
    withProperties('[]'),
    withProperties('{"delivery_info": 1}'),
  ])('refuses %j with a DecodeError', (raw) => {
    expect(() => markRedelivered(raw)).toThrow(DecodeError);
  });
});

describe('unwrapEntry', () => {
  const pieces = fc.constantFrom(ENVELOPE, ', "", "', '"', '\\', ']', '[', ', ', 'other', '"other"]', ' ', 'é');
  const text = fc.array(pieces, { maxLength: 6 }).map((parts) => parts.join(''));

  test('returns any message unchanged, with the queue that it came from', async () => {
    await fc.assert(
      fc.property(text, text, (raw, queue) => {
        expect(unwrapEntry(entryText(raw, queue))).toEqual({ raw, queue });
        const bytes = Buffer.from(`[${raw}, "", ${JSON.stringify(queue)}]`).toString('latin1');
        expect(unwrapEntry(bytes, true)).toEqual({ raw: Buffer.from(raw).toString('latin1'), queue });
      }),
      { seed: 1 },
    );
  });

  test('a crafted message cannot change the route of its unacked entry', async () => {
    await fc.assert(
      fc.property(text, (tail) => {
        let route = ['', 'celery'];
        try {
          const { exchange, routingKey } = parseEntry(entryText(ENVELOPE + tail, 'celery'));
          route = [exchange, routingKey];
        } catch (error) {
          expect(error).toBeInstanceOf(DecodeError);
        }
        expect(route).toEqual(['', 'celery']);
      }),
      { seed: 1, numRuns: 1000 },
    );
  });

  test('reads an entry with other spacing', () => {
    expect(unwrapEntry(`[${ENVELOPE},"","celery"]`)).toEqual({ raw: ENVELOPE, queue: 'celery' });
  });

  test.each(['[{}, ""]', 'garbage', `[${ENVELOPE}, "exchange", "key"]`])(
    'returns %s whole, without a queue',
    (entry) => {
      expect(unwrapEntry(entry)).toEqual({ raw: entry, queue: '' });
    },
  );
});

describe('parseEntry', () => {
  test('returns the message and the queue that entryText wrote', async () => {
    await fc.assert(
      fc.property(anyEnvelope, fc.string({ unit: 'grapheme' }), (raw, queue) => {
        const entry = entryText(raw, queue);
        expect(parseEntry(entry)).toEqual({ raw, exchange: '', routingKey: queue });
        const { exchange, routingKey } = parseEntry(Buffer.from(entry).toString('latin1'));
        expect([exchange, routingKey]).toEqual(['', queue]);
      }),
      { seed: 1 },
    );
  });

  test('reads an entry as Python writes it', () => {
    expect(parseEntry(`[${ENVELOPE}, "my ex", "r\\u00e9"]`)).toEqual({
      raw: ENVELOPE,
      exchange: 'my ex',
      routingKey: 'ré',
    });
    expect(parseEntry(` [ ${ENVELOPE} ,"","k" ] `).raw).toBe(ENVELOPE);
  });

  test.each([
    '',
    '{}',
    '[]',
    `[${ENVELOPE}, "e"]`,
    `[${ENVELOPE}, "e", "r", 1]`,
    `[${ENVELOPE}, null, "r"]`,
    `[${ENVELOPE}, "e", null]`,
    `["raw", "e", "r"]`,
    `[${ENVELOPE}, "e", "r"] x`,
    `[${ENVELOPE} "e", "r"]`,
  ])('refuses %j with a DecodeError', (text) => {
    expect(() => parseEntry(text)).toThrow(DecodeError);
  });
});

describe('normalizeHeaders', () => {
  test('replaces null or missing headers with an empty object, and leaves others unchanged', () => {
    expect(normalizeHeaders(withHeaders('null'))).toBe(withHeaders('{}'));
    expect(normalizeHeaders('{"body": ""}')).toBe('{"body": "", "headers": {}}');
    expect(normalizeHeaders('{}')).toBe('{"headers": {}}');
    for (const raw of [ENVELOPE, withHeaders('[]')]) expect(normalizeHeaders(raw)).toBe(raw);
    expect(() => normalizeHeaders('[]')).toThrow(DecodeError);
  });
});

test('parseEntry reads the same routing key from text and from bytes, escaped or not', () => {
  for (const name of ['"m\\u00e4rz \\u65e5"', '"märz 日"']) {
    const entry = `[{"x": "é"}, "", ${name}]`;
    expect(parseEntry(entry).routingKey).toBe('märz 日');
    expect(parseEntry(Buffer.from(entry).toString('latin1'), true).routingKey).toBe('märz 日');
  }
});
