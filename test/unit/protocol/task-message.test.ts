import { describe, expect, test } from '@jest/globals';
import { InvalidTaskError } from '../../../src/errors.ts';
import type { Envelope } from '../../../src/protocol/envelope.ts';
import {
  isProtocol1Body,
  isTaskMessage,
  joinedHeaders,
  liftProtocol1,
  readHeaders,
  readTaskBody,
} from '../../../src/protocol/task-message.ts';
import { DateTime, Uuid } from '../../../src/protocol/values/typed-values.ts';

function message(headers: Record<string, unknown>): Envelope {
  return { body: '', contentType: null, contentEncoding: null, headers, properties: {} };
}
const task = (headers: Record<string, unknown>): Envelope => message({ task: 't', id: 'i', ...headers });

test('nested headers are joined with the others, which take precedence', () => {
  const text = '{"a":1,"headers":{"a":2,"b":3},"__proto__":{"c":4}}';
  const custom = JSON.parse(text) as Record<string, unknown>;
  expect(JSON.stringify(joinedHeaders(custom))).toBe('{"a":1,"b":3,"__proto__":{"c":4}}');
  expect(JSON.stringify(custom)).toBe(text);
});

describe('the headers of a task', () => {
  test('require only task and id', () => {
    expect(readHeaders(task({}))).toEqual({
      lang: null,
      task: 't',
      id: 'i',
      correlationId: null,
      shadow: null,
      eta: null,
      expires: null,
      group: null,
      groupIndex: null,
      retries: 0,
      timelimit: { hard: null, soft: null },
      rootId: null,
      parentId: null,
      argsrepr: '',
      kwargsrepr: '',
      origin: null,
      ignoreResult: undefined,
      replacedTaskNesting: 0,
      stampedHeaders: null,
      stamps: {},
      custom: {},
    });
  });

  test('have a timelimit pair that is parsed as [hard limit, soft limit]', () => {
    expect(readHeaders(task({ timelimit: [10, 5] })).timelimit).toEqual({ hard: 10, soft: 5 });
    expect(readHeaders(task({ timelimit: [null, 0.5] })).timelimit).toEqual({ hard: null, soft: 0.5 });
  });

  test("are parsed with string time limits converted to numbers, and ignore_result read by Python's truthiness", () => {
    expect(readHeaders(task({ timelimit: ['60', '0.5'] })).timelimit).toEqual({ hard: 60, soft: 0.5 });
    expect(readHeaders(task({ timelimit: ['', null] })).timelimit).toEqual({ hard: null, soft: null });
    const ignored = ['False', 1, '', 0].map((given) => readHeaders(task({ ignore_result: given })).ignoreResult);
    expect(ignored).toEqual([true, true, false, false]);
  });

  test('have their UUID ids converted to strings when parsed', () => {
    const uuid = new Uuid('12345678123456781234567812345678');
    const text = '12345678-1234-5678-1234-567812345678';
    const envelope = task({ id: uuid, root_id: uuid, parent_id: uuid, group: uuid });
    const read = readHeaders({ ...envelope, properties: { correlation_id: uuid } });
    expect(read).toMatchObject({ id: text, rootId: text, parentId: text, group: text, correlationId: text });
  });

  test('keep custom headers, even one named __proto__', () => {
    const headers = JSON.parse('{"task": "t", "id": "i", "x-trace": 1, "__proto__": {"shadow": "s"}}') as Record<
      string,
      unknown
    >;
    const { custom, shadow } = readHeaders(message({ ...headers, compression: 'zlib', redelivered: true }));
    expect(Object.keys(custom)).toEqual(['x-trace', '__proto__']);
    expect(shadow).toBeNull();
  });

  test('accept a typed datetime as eta, and read an empty eta as null', () => {
    expect(readHeaders(task({ eta: new DateTime('2026-01-02T03:04:05.5+05:30') })).eta).toBe(
      '2026-01-02T03:04:05.500000+05:30',
    );
    for (const eta of ['', 0, false, null]) expect(readHeaders(task({ eta })).eta).toBeNull();
    expect(readHeaders(task({ expires: 17.5 })).expires).toBe(17.5);
  });

  test.each([
    [{ task: 't' }, 'task message has no id header'],
    [{ id: 'i' }, 'task message has no task header'],
    [{ task: null, id: 'i' }, 'invalid task header null'],
    [{ task: 't', id: 5 }, 'invalid id header 5'],
    [{ task: 't', id: '' }, 'invalid id header ""'],
    [{ task: 't', id: 'i', shadow: 1 }, 'invalid shadow header 1'],
    [{ task: 't', id: 'i', eta: 5 }, 'invalid eta header 5'],
    [{ task: 't', id: 'i', eta: [] }, 'invalid eta header: expected an ISO 8601 time or null, found an array of 0'],
    [{ task: 't', id: 'i', eta: {} }, 'invalid eta header: expected an ISO 8601 time or null, found an object'],
    [{ task: 't', id: 'i', expires: true }, 'invalid expires header true'],
    [{ task: 't', id: 'i', retries: '1' }, 'invalid retries header "1"'],
    [{ task: 't', id: 'i', retries: NaN }, 'invalid retries header NaN'],
    [{ task: 't', id: 'i', group_index: 2n ** 70n }, 'invalid group_index header 1180591620717411303424'],
    [
      { task: 't', id: 'i', timelimit: [1] },
      'invalid timelimit header: expected [hard, soft] in seconds or null, found an array of 1',
    ],
    [{ task: 't', id: 'i', timelimit: ['soon', null] }, 'invalid timelimit header'],
    [{ task: 't', id: 'i', timelimit: [-1, null] }, 'invalid timelimit header'],
    [{ task: 't', id: 'i', timelimit: 5 }, 'invalid timelimit header 5'],
    [
      { task: 't', id: 'i', ignore_result: [] },
      'invalid ignore_result header: expected true, false or null, found an array of 0',
    ],
    [{ task: 't', id: 'i', stamped_headers: 'x' }, 'invalid stamped_headers header "x"'],
    [{ task: 't', id: 'i', stamped_headers: [1] }, 'invalid stamped_headers header'],
    [{ task: 't', id: 'i', stamps: [] }, 'invalid stamps header: expected an object or null, found an array of 0'],
    [{ task: 't', id: 'i', origin: {} }, 'invalid origin header: expected a string or null, found an object'],
    [{ task: 'x'.repeat(500), id: 1n }, 'invalid id header 1'],
  ])('%j are refused, naming header and value', (headers, reason) => {
    expect(() => readHeaders(message(headers))).toThrow(InvalidTaskError);
    expect(() => readHeaders(message(headers))).toThrow(reason);
  });
});

describe('the body of a task', () => {
  test.each([[{}], [null], [{ callbacks: null, errbacks: null, chain: null, chord: null }]])(
    'is parsed as having no callbacks, errbacks, chain or chord if its third element is %j',
    (embed) => {
      expect(readTaskBody([[1], { k: 2 }, embed])).toEqual({
        args: [1],
        kwargs: { k: 2 },
        embed: { callbacks: null, errbacks: null, chain: null, chord: null },
      });
    },
  );

  test('keeps its embedded signatures unchanged when it is parsed', () => {
    const signature = { task: 'x', anything: [1] };
    const body = readTaskBody([[], {}, { callbacks: [signature], errbacks: signature, chain: [], chord: signature }]);
    expect(body.embed).toEqual({ callbacks: [signature], errbacks: [signature], chain: [], chord: signature });
    expect(body.embed.chord).toBe(signature);
  });

  test('reads the name of a task as its signature, as Celery does: `apply_async(link="tasks.next")`', () => {
    const { embed } = readTaskBody([[], {}, { callbacks: ['a'], errbacks: 'b' }]);
    const named = (task: string): unknown => ({ task, args: [], kwargs: {}, options: {} });
    expect(() => readTaskBody([[], {}, { callbacks: [''] }])).toThrow(/wrong callbacks/u);
    expect(embed).toMatchObject({ callbacks: [named('a')], errbacks: [named('b')] });
  });

  test.each([
    [null, 'found null'],
    ['text', 'found a string'],
    [{ args: [] }, 'found an object'],
    [[[], {}], 'found 2 elements'],
    [[[], {}, {}, {}], 'found 4 elements'],
    [[{}, {}, {}], 'task args must be an array'],
    [[[], [], {}], 'task kwargs must be an object'],
    [[[], null, {}], 'task kwargs must be an object'],
    [[[], new Date(), {}], 'task kwargs must be an object'],
    [[[], {}, []], 'task embed must be an object'],
    [[[], {}, { callbacks: 1 }], 'wrong callbacks'],
    [[[], {}, { chain: { task: 'x' } }], 'wrong chain'],
    [[[], {}, { chain: [null] }], 'wrong chain'],
    [[[], {}, { chord: [] }], 'wrong chord'],
  ])('is refused when it is %j', (decoded, reason) => {
    expect(() => readTaskBody(decoded)).toThrow(InvalidTaskError);
    expect(() => readTaskBody(decoded)).toThrow(reason);
  });
});

describe('protocol 1', () => {
  const body = {
    task: 't',
    id: 'i',
    args: [1],
    kwargs: { a: 2 },
    group_index: 3,
    timelimit: [9, 8],
    chord: { task: 'c' },
  };

  test('is detected when the body, not the headers, names the task', () => {
    expect(isTaskMessage(message({}))).toBe(false);
    expect(isProtocol1Body(body, message({}))).toBe(true);
    expect(isProtocol1Body([[], {}, {}])).toBe(false);
    expect(isProtocol1Body({ args: [] }, message({}))).toBe(false);
    expect(isProtocol1Body({ args: [] }, task({}))).toBe(true);
    expect(isProtocol1Body(JSON.parse('{"__proto__": {"task": "t"}}'))).toBe(false);
  });

  test('is converted to protocol 2, keeping group_index and the legacy taskset field', () => {
    const lifted = liftProtocol1(message({ 'x-trace': 1 }), { ...body, taskset: 'g' });
    expect(lifted.headers).toMatchObject({
      ...{ task: 't', id: 'i', group: 'g', groupIndex: 3, argsrepr: null, rootId: null, custom: { 'x-trace': 1 } },
      timelimit: { hard: 9, soft: 8 },
    });
    expect(lifted.body).toEqual({
      args: [1],
      kwargs: { a: 2 },
      embed: { callbacks: null, errbacks: null, chain: null, chord: { task: 'c' } },
    });
    expect(lifted.utc).toBe(true);
    expect(liftProtocol1(message({}), { task: 't', id: 'i', utc: false })).toMatchObject({
      utc: false,
      body: { args: [], kwargs: {} },
    });
  });

  test('body fields are overridden by protocol 2 headers', () => {
    const { headers } = liftProtocol1(task({ id: 'real', retries: 2 }), { ...body, retries: 1, group: 'g' });
    expect(headers).toMatchObject({ id: 'real', retries: 2, group: 'g' });
  });

  test.each([
    [{ task: 't' }, 'id'],
    [{ task: 't', id: 'i', args: 5 }, 'task args'],
    [{ task: 't', id: 'i', kwargs: [] }, 'task kwargs'],
    [{ task: 't', id: 'i', callbacks: [1] }, 'callbacks'],
    [[], 'task body must be an object'],
  ])('is refused when it is %j', (decoded, reason) => {
    expect(() => liftProtocol1(message({}), decoded)).toThrow(InvalidTaskError);
    expect(() => liftProtocol1(message({}), decoded)).toThrow(reason);
  });
});
