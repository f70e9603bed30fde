/** What a later run gets of a step's error or result, and what is never stored. */
import { describe, expect, test } from '@jest/globals';
import { STANDARD_KEYS } from '../../../../../../src/features/jobs/store/format/keys.ts';
import { Progress } from '../../../../../../src/features/jobs/store/journal/call-progress.ts';
import { EventEmitter } from 'node:events';
import { Readable, Stream } from 'node:stream';
import pg from 'pg';
import { restoreError, storeError } from '../../../../../../src/features/jobs/run/outcomes/stored-error.ts';
import { EncodeError, Retry } from '../../../../../../src/index.ts';
import { dumps, loads } from '../../../../../../src/protocol/serializers/json.ts';
import type { TaskContext } from '../../../../../../src/tasks/context/context.ts';
import { fail, newJob } from '../runs.ts';

const errorWith = (properties: object, message = 'refused'): Error => Object.assign(new Error(message), properties);

type Fields<Name extends string> = Record<Name, unknown>;
type Caught = Error &
  Fields<'absent' | 'code' | 'isFinal' | 'keyPattern' | 'keyword' | 'reason' | 'retryAt' | 'row' | 'socket'> & {
    errors: [Fields<'code'>];
    response: Response & { statusCode: number; headers: Fields<'retry-after'>; data: { rows: unknown[] } };
  };

function replayed(thrown: unknown) {
  const task = { name: 'replayed', app: { config: { celeriacSecretNames: ['iban'] } } };
  const text = dumps(storeError(task, thrown));
  const lost: string[] = [];
  const ports = { known: [], onUnknown: () => undefined, onLost: (property: string) => void lost.push(property) };
  return { text, lost, error: restoreError(task, loads(text), ports) as Caught };
}

describe('a replayed error', () => {
  test('keeps the status and the harmless headers of a fetch Response, and reports what else is read', () => {
    const headers = { 'Retry-After': '30', 'X-Other': 'a' };
    const { error, lost } = replayed(errorWith({ response: new Response('text', { status: 429, headers }) }));
    expect([error.response.status, error.response.ok, error.response.headers.get('Retry-After')]).toEqual([
      429,
      false,
      '30',
    ]);
    expect([error.response.headers.get('absent'), error.absent, lost]).toEqual([null, undefined, []]);
    expect([error.response.headers.get('x-other'), Reflect.get(error.response, 'json')]).toEqual([null, undefined]);
    expect(lost).toEqual(['response.headers.x-other', 'response.json']);
  });

  test('keeps a hidden response, whose masked body still parses', () => {
    const body = JSON.stringify({ reason: 'declined', token: 'hunter2' });
    const value = Object.assign(new EventEmitter(), { statusCode: 402, body, headers: { 'retry-after': '3' } });
    const { error } = replayed(Object.defineProperty(new Error('refused'), 'response', { value }));
    expect([error.response.statusCode, error.response.headers['retry-after']]).toEqual([402, '3']);
    expect(JSON.parse(error.response.body as never)).toEqual({ reason: 'declined', token: '********' });
  });

  test('keeps getters of private fields, dates, inner errors, and names that only look like secrets', () => {
    class Declined extends AggregateError {
      readonly #isFinal = true;
      readonly retryAt = new Date(5);
      readonly keyPattern = { email: 1 };
      readonly keyword = 'required';
      get isFinal(): boolean {
        return this.#isFinal;
      }
    }
    const { error, lost } = replayed(new Declined([errorWith({ code: 'ECONNREFUSED' })]));
    expect(error).toBeInstanceOf(Declined);
    expect([error.isFinal, error.retryAt, error.keyPattern, error.keyword, error.errors[0].code, lost]).toEqual([
      true,
      new Date(5),
      { email: 1 },
      'required',
      'ECONNREFUSED',
      [],
    ]);
  });

  test('can be printed although its own toString was lost, and a lost property can be set', () => {
    const { error, lost } = replayed(errorWith({ toString: () => 'own', socket: new EventEmitter() }));
    error.socket = 1;
    expect([String(error), error.socket, lost]).toEqual(['Error: refused', 1, []]);
  });

  test('loses a property that throws when it is copied', () => {
    const { error, lost } = replayed(errorWith({ code: 1, row: new Proxy({}, { ownKeys: fail }) }));
    expect([error.code, error.row, lost]).toEqual([1, undefined, ['row']]);
  });

  test('is bounded, and keeps its code after a large body', () => {
    const rows = Array.from({ length: 5000 }, () => ({ text: 'x'.repeat(5000) }));
    const { text, error, lost } = replayed(errorWith({ response: { data: { rows } }, reason: 'too large' }));
    expect(text.length).toBeLessThan(80_000);
    expect([error.reason, error.response.data.rows.length, lost]).toEqual(['too large', 200, ['response.data.rows']]);
  });

  const request = { method: 'post', url: 'https://shop.test/pay', headers: {} };
  test.each<[string, unknown]>([
    ['the options of a request', errorWith({ config: { ...request, auth: { password: 'hunter2' }, data: 'hunter2' } })],
    ['those of its response', errorWith({ response: { status: 400, config: { ...request, params: ['hunter2'] } } })],
    ['a request body', errorWith({ options: { method: 'POST', json: { a: 'hunter2' } }, requestBody: 'hunter2' })],
    ['a URL', errorWith({ url: 'https://ann:hunter2@shop.test/?api_key=hunter2' })],
    ['its message', new Error('GET https://shop.test/?token=hunter2 has failed')],
    ['its cause', new Error('wrapped', { cause: errorWith({ passwordHash: 'hunter2' }) })],
    ['plain headers', errorWith({ response: { headers: { 'set-cookie': ['id=hunter2'] } } })],
    ['a list of headers', errorWith({ rawHeaders: ['Accept', '*', 'Cookie', 'hunter2'] })],
    ['a Response', new Response(null, { headers: { 'set-cookie': 'id=hunter2', 'x-session': 'hunter2' } })],
    ['a response body', errorWith({ response: { data: { user: { customerIban: 'hunter2' } } } })],
    ['a statement', errorWith({ sql: "INSERT INTO users VALUES ('hunter2')" })],
    ['its parameters', errorWith({ query: 'INSERT', params: [1, 'hunter2'] }, 'Failed: INSERT\nparams: 1,hunter2')],
  ])('is stored without the secret in %s', (_, thrown) => {
    expect(replayed(thrown).text).not.toContain('hunter2');
  });

  test('causes one warning if the handler reads what was lost, and the first run gets the original', async () => {
    const run = newJob();
    const seen: unknown[] = [];
    const socket = new EventEmitter();
    const handler = async (task: TaskContext, abort: (reason: Error) => void) => {
      await task
        .step('a', () => Promise.reject(errorWith({ socket })))
        .catch((error: unknown) => seen.push((error as Caught).socket));
      abort(new Error('stopped'));
    };
    for (let runs = 0; runs < 3; runs += 1) await expect(run(handler)).rejects.toThrow('stopped');
    expect(seen).toEqual([socket, undefined, undefined]);
    expect(run.warnings()).toEqual([expect.stringContaining('reads "socket" of an error that step "a" threw')]);
  });
});

describe('the result of a step', () => {
  const fromPg = (): unknown =>
    Object.assign(
      new (pg as unknown as { Result: new (mode: string, types: unknown) => object }).Result('', pg.types),
      {
        command: 'INSERT',
        rowCount: 1,
        rows: [{ _id: 1, at: new Date(5) }],
      },
    );
  const request = { method: 'POST', url: '/pay', data: 'card', headers: { authorization: 'Bearer hunter2' } };
  const answer = { status: 200, headers: { etag: 'a' }, data: { id: 7 } };
  const fromAxios = { ...answer, config: { ...request, transformResponse: [fail] }, request: new Stream() };
  const fromSuperagent = Object.assign(new Stream(), { toJSON: () => ({ req: request, ...answer }) });
  const pgData = { command: 'INSERT', rowCount: 1, rows: [{ _id: 1, at: new Date(5) }], fields: [] };

  test.each<[string, unknown, unknown]>([
    ['of pg', fromPg(), { ...pgData, oid: null, RowCtor: null, rowAsArray: false }],
    [
      'of mysql2',
      [[{ _id: 1 }], [{ _buf: Buffer.from('packet'), name: '_id', columnType: 3 }]],
      [[{ _id: 1 }], [{ name: '_id', columnType: 3 }]],
    ],
    ['with a response like that of axios', { all: [fromAxios] }, { all: [answer] }],
    [
      'with a response like that of superagent',
      new Map([['a', { toJSON: () => fromSuperagent }]]),
      new Map([['a', answer]]),
    ],
    ['with a request like that of superagent', [Object.assign(new Stream(), { toJSON: () => request })], [null]],
    [
      'with functions',
      { _id: 1, save: fail, parts: new Map([['a', [fail]]]) },
      { _id: 1, parts: new Map([['a', [null]]]) },
    ],
  ])('%s is stored as its data, with one warning', async (_, result, data) => {
    const run = newJob();
    for (const work of [() => result, fail])
      expect(await run(async (task) => [await task.step('a', work), await task.step('b', work)])).toEqual([data, data]);
    expect(run.warnings()).toEqual([expect.stringContaining('step "a" is stored without its functions')]);
  });

  test('that only has the names of a request is stored unchanged, without a warning', async () => {
    class Audit {
      readonly status = 200;
      readonly req = request;
      pipe(): void {}
    }
    const data = { ...answer, req: request, request, config: { ...request, validateStatus: null } };
    const run = newJob();
    expect(await run((task) => task.step('a', () => [data, { toJSON: () => data }, new Audit()]))).toEqual([
      data,
      data,
      { status: 200, req: request },
    ]);
    expect(run.warnings()).toEqual([]);
  });

  const cycle: Record<string, unknown> = { save: fail };
  cycle['self'] = cycle;
  test.each<[string, unknown]>([
    ['is an await missing', { save: fail, rows: Promise.resolve() }],
    // oxlint-disable-next-line unicorn/no-thenable -- like a query of Drizzle
    ['is an await missing', { rows: { then: fail } }],
    ['value.ids[0]: an object of type RegExp is not', { save: fail, ids: new Set([/a/u]) }],
    ['a key of a Map must be', new Map([[{}, 1]])],
    [
      'two keys of a Map have the same text',
      new Map<unknown, number>([
        [1, 1],
        ['1', 2],
      ]),
    ],
    ['read it inside the step', Readable.from([])],
    ['not serializable', new EventEmitter().on('data', fail)],
    ['cannot be stored', cycle],
    ['larger than 8 MiB', 'x'.repeat(2 ** 23)],
  ])('that cannot be stored fails the job without an automatic retry: %s', async (advice, result) => {
    const failing = newJob({ job: true, autoretryFor: [Error] })((task) => task.step('a', () => result));
    await expect(failing).rejects.toThrow(advice);
    await expect(failing).rejects.toBeInstanceOf(EncodeError);
  });

  test('that cannot be stored keeps its function from running again in a loop or a retry, but not in a new call', async () => {
    const run = newJob({ job: true, autoretryFor: [Error] });
    let writes = 0;
    const handler = (task: TaskContext) => {
      const book = () => task.step('book', () => [(writes += 1), /a/u]);
      return book().catch(book).catch(fail);
    };
    await expect(run(handler)).rejects.toBeInstanceOf(Retry);
    await expect(run(handler, { retries: 1 })).rejects.toBeInstanceOf(Retry);
    expect(writes).toBe(1);
    expect(await run((task) => task.step('book', () => 'corrected'))).toBe('corrected');
  });
});

test("a Response in a step's result keeps its ok and status, also in a replay", async () => {
  const run = newJob();
  const reply = () => ({ reply: new Response('busy', { status: 503, headers: { 'set-cookie': 'id=hunter2' } }) });
  for (const work of [reply, fail])
    expect(await run((task) => task.step('post', work))).toEqual({ reply: { ok: false, status: 503 } });
  expect(run.warnings()).toEqual([]);
});

describe('the collected result of an item', () => {
  test('fails the list if Redis has lost it, but is null after a run without collect', async () => {
    const list = (bad: number, options: object) => (task: TaskContext) =>
      task.processWithCheckpoints([1, 2, 3], (n) => (n === bad ? fail() : n), options);
    const [lossy, mixed] = [newJob(), newJob()];
    await expect(lossy(list(3, { collect: true }))).rejects.toThrow('refused');
    await lossy(async (task) => {
      const progress = new Progress({ id: 'id', keys: STANDARD_KEYS, values: () => task.values(), call: () => '' });
      await progress.write('', { keepsCheckpoint: true, drop: ['1'] });
    });
    await expect(lossy(list(0, { collect: true }))).rejects.toThrow('Redis has lost the results of 1 finished');
    await expect(mixed(list(2, {}))).rejects.toThrow('refused');
    await expect(mixed(list(3, { collect: true }))).rejects.toThrow('refused');
    expect(await mixed(list(0, { collect: true }))).toMatchObject({ results: [null, 2, 3] });
  });

  test('is stored without its functions, with one warning', async () => {
    const run = newJob();
    const { results } = await run((task) =>
      task.processWithCheckpoints([1, 2], (rowCount) => ({ rowCount, parse: fail }), { collect: true }),
    );
    expect(results).toEqual([{ rowCount: 1 }, { rowCount: 2 }]);
    expect(run.warnings()).toEqual([expect.stringContaining('an item is stored without its functions')]);
  });

  test('causes no automatic retry if it cannot be stored', async () => {
    const run = newJob({ job: true, autoretryFor: [Error] });
    const running = run((task) => task.processWithCheckpoints([1], () => /a/u, { collect: true }));
    await expect(running).rejects.toThrow(EncodeError);
    await expect(running).rejects.toThrow('the result of an item cannot be stored');
  });
});

describe('a large journal', () => {
  const steps = (from: number, to: number, result: unknown) => (task: TaskContext) =>
    Promise.all(Array.from({ length: to - from }, (_, n) => task.step(`step ${from + n}`, () => result)));

  test.each<[string, number, unknown]>([
    ['5000 steps', 5000, 1],
    ['16 MiB', 3, 'x'.repeat(5 * 2 ** 20)],
  ])('causes one warning when it passes %s, counting earlier runs', async (limit, count, result) => {
    const run = newJob();
    await expect(run((task) => steps(0, count, result)(task).then(fail))).rejects.toThrow('refused');
    expect(run.warnings()).toEqual([]);
    await run(steps(0, count + 2, result));
    expect(run.warnings()).toEqual([expect.stringContaining(`more than ${limit}`)]);
  });

  test('does not count the steps of items, which are deleted', async () => {
    const run = newJob();
    const result = 'x'.repeat(5 * 2 ** 20);
    await run((task) => task.processWithCheckpoints([1, 2, 3, 4], (n) => task.step(`item ${n}`, () => result)));
    expect(run.warnings()).toEqual([]);
  });
});
