import { describe, expect, test } from '@jest/globals';
import { EncodeError } from '../../../src/errors.ts';
import { buildTaskMessage } from '../../../src/protocol/task-publish.ts';

const NOW = Date.UTC(2026, 0, 2, 3, 4, 5);
const build = (changes: object): ReturnType<typeof buildTaskMessage> =>
  buildTaskMessage({ id: 'i', task: 't', origin: 'gen1@h', nowMs: NOW, ...changes });

describe('a task message', () => {
  test('without arguments prints them as an empty tuple and an empty dict', () => {
    const { headers, body } = build({});
    expect(headers).toMatchObject({ lang: 'js', argsrepr: '()', kwargsrepr: '{}', root_id: 'i', eta: null });
    expect(body).toEqual([[], {}, { callbacks: null, errbacks: null, chain: null, chord: null }]);
  });

  test('formats argsrepr as a tuple or a list, unless the caller overrides it', () => {
    expect(build({ args: [1] }).headers['argsrepr']).toBe('(1,)');
    expect(build({ args: [1], argsAsList: true }).headers['argsrepr']).toBe('[1]');
    expect(build({ args: [], argsAsList: true }).headers['argsrepr']).toBe('()');
    expect(build({ args: ['secret'], argsrepr: '(***)', kwargsrepr: '' }).headers).toMatchObject({
      argsrepr: '(***)',
      kwargsrepr: '',
    });
  });

  test('has no eta for a countdown of 0, and prefers a nonzero countdown to eta', () => {
    expect(build({ countdown: 0 }).headers['eta']).toBeNull();
    expect(build({ countdown: 1.25, eta: '2030-01-01' }).headers['eta']).toBe('2026-01-02T03:04:06.250000+00:00');
    expect(build({ countdown: 0, eta: new Date(0) }).headers['eta']).toBe('1970-01-01T00:00:00+00:00');
  });

  test('has an expiration in whole milliseconds, or 0 if it is in the past', () => {
    expect(build({}).properties).not.toHaveProperty('expiration');
    expect(build({ expires: 0 }).properties['expiration']).toBe('0');
    expect(build({ expires: -5 }).properties['expiration']).toBe('0');
    expect(build({ expires: 1.9996 }).properties['expiration']).toBe('1999');
    expect(build({ expires: '2026-01-02T03:04:15' }).properties['expiration']).toBe('10000');
    expect(build({ expires: '2026-01-02T03:04:15+01:00' }).properties['expiration']).toBe('0');
  });

  test.each([{ countdown: NaN }, { expires: 1e300 }, { eta: new Date(NaN) }, { expires: 'tomorrow' }])(
    'with the time %j is refused',
    (times) => {
      expect(() => build(times)).toThrow(EncodeError);
    },
  );

  test('includes only the listed stamps, and lets custom headers override standard ones', () => {
    const { headers } = build({
      stampedHeaders: ['a', 'toString'],
      stamps: { a: [1], unnamed: 2 },
      headers: { shadow: 's', 'x-trace': 1 },
    });
    expect(headers).toMatchObject({ stamped_headers: ['a', 'toString'], stamps: { a: [1], toString: null } });
    expect(headers).toMatchObject({ shadow: 's', 'x-trace': 1 });
  });
});

test.each([
  [{ eta: {} }, 'eta must be a Date, or a time in ISO 8601, not {}'],
  [{ eta: 5 }, 'eta must be a Date, or a time in ISO 8601, not 5'],
  [{ expires: true }, 'expires must be a number of seconds, a Date, or a time in ISO 8601, not True'],
  [{ expires: 'soon' }, 'not "soon"'],
  [{ countdown: '1x' }, 'countdown must be a number of seconds, not "1x"'],
  [{ timeLimit: [] }, 'timeLimit must be a number of seconds, not []'],
  [{ priority: 'high' }, 'priority must be a number, not "high"'],
  [{ queue: 5 }, 'queue must be a string, not 5'],
  [{ headers: 'x' }, 'headers must be an object, not "x"'],
])('building a message rejects the invalid option %j', (changes, message) => {
  expect(() => build(changes)).toThrow(EncodeError);
  expect(() => build(changes)).toThrow(message);
});

test('a numeric string option is sent as a number', () => {
  const { headers } = build({ retries: '2', timeLimit: '1m', softTimeLimit: null, countdown: '5' });
  expect(headers).toMatchObject({ retries: 2, timelimit: [60, null], eta: '2026-01-02T03:04:10+00:00' });
  expect(build({ expires: '10' }).properties['expiration']).toBe('10000');
});

test('building a message rejects an id, args or kwargs of the wrong type', () => {
  expect(() => build({ id: 5 })).toThrow('a task id must be a string, not 5');
  expect(() => build({ args: 'ab' })).toThrow('task args must be a list or tuple');
  expect(() => build({ kwargs: [1] })).toThrow('task keyword arguments must be a mapping');
});
