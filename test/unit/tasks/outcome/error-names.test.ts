/** What a name in `autoretryFor`, `dontAutoretryFor`, `throws` or a circuit breaker's `errors` matches. */
import { expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { constants } from 'node:os';
import { runInNewContext } from 'node:vm';
import { DatabaseError as PgError } from 'pg';
import { SoftTimeLimitExceeded, TimeoutError } from '../../../../src/errors.ts';
import { PythonError, TaskError } from '../../../../src/protocol/exceptions.ts';
import { shareErrorClass } from '../../../../src/protocol/values/error-identity.ts';
import { isOneOf } from '../../../../src/tasks/outcome/failure.ts';

class DatabaseError extends Error {}
class Deadlock extends DatabaseError {}
class Declared extends Error {
  static excType = 'CartError';
  static excModule = 'shop.errors';
}
class Redeclared extends Declared {
  static override excType = 'EmptyCart';
}
class Registered extends Error {}
class OfRegistered extends Registered {}
shareErrorClass(Registered, { excType: 'OutOfStock', excModule: 'shop.errors', parameters: undefined });

function caught(work: () => unknown): unknown {
  try {
    return work();
  } catch (error) {
    return error;
  }
}

const coded = (code: string, more = {}): Error => Object.assign(new Error('x'), { code, ...more });
const refused = { syscall: 'connect', errno: -constants.errno.ECONNREFUSED };
const nested = new PythonError('WebHook.DoesNotExist', [], { module: 'api.models' });
const remote = new TaskError({ exc_type: 'KeyError', exc_message: [], exc_module: 'builtins' });
const foreign: unknown = runInNewContext('class A extends Error {}; class B extends A {}; new B()');

test.each<[what: string, thrown: unknown, matches: string[], misses: string[]]>([
  ['a system error, by a name with its module', coded('EPIPE'), ['builtins.OSError'], ['builtins.KeyError']],
  ["pg's error", new PgError('x', 1, 'error'), ['DatabaseError', 'error'], ['Error']],
  ['a subclass', new Deadlock(), ['Deadlock', 'DatabaseError'], ['Error', 'Object']],
  ['a base class', new DatabaseError(), ['DatabaseError'], ['Deadlock']],
  ['a plain Error', new Error('x'), ['Error'], ['OSError']],
  ['a TypeError', new TypeError('x'), ['TypeError'], ['Error']],
  ['an error of another realm', foreign, ['A', 'B'], ['Error']],
  ['a declared name', new Redeclared(), ['EmptyCart', 'CartError', 'shop.errors.CartError', 'Declared'], []],
  ['a registered name', new OfRegistered(), ['OutOfStock', 'shop.errors.OutOfStock'], []],
  ['a nested class', nested, ['DoesNotExist', 'WebHook.DoesNotExist', 'api.models.WebHook.DoesNotExist'], ['WebHook']],
  ['a built-in', new PythonError('BrokenPipeError'), ['ConnectionError', 'OSError', 'IOError'], ['TimeoutError']],
  ['a built-in base', new PythonError('IOError'), ['OSError'], ['ConnectionError']],
  ['a namesake', new PythonError('ConnectionError', [], { module: 'redis' }), ['ConnectionError'], ['OSError']],
  ['an error that is stored as a built-in', new TimeoutError('x'), ['TimeoutError', 'OSError'], ['ConnectionError']],
  ['a soft time limit', new SoftTimeLimitExceeded(), ['SoftTimeLimitExceeded'], ['OSError']],
  ["another task's error", remote, ['KeyError', 'LookupError'], ['IndexError']],
  [
    'a missing file',
    caught(() => readFileSync('/no/such/file')),
    ['FileNotFoundError', 'OSError'],
    ['ConnectionError'],
  ],
  ['a closed socket', coded('ECONNRESET'), ['ConnectionResetError', 'ConnectionError', 'OSError'], ['TimeoutError']],
  ['another system call', coded('ENOTFOUND', { syscall: 'getaddrinfo' }), ['OSError'], ['ConnectionError']],
  ['a code that a library replaced', coded('ESOCKET', refused), ['ConnectionRefusedError', 'OSError'], []],
  ["a library's code", coded('EENVELOPE'), [], ['OSError']],
  ['a wrapper', new Error('x', { cause: coded('ECONNRESET') }), [], ['OSError']],
  ['a text', 'text', ['Error'], ['String']],
  ['null', null, ['Error'], []],
])('isOneOf matches an error by name: %s', (_, thrown, matches, misses) => {
  const always = ['Exception', 'BaseException'];
  const names = [...always, ...matches, ...misses];
  expect(names.filter((name) => isOneOf(thrown, [name]))).toEqual([...always, ...matches]);
});

const fetchError = (cause: Error): Error => new TypeError('fetch failed', { cause });
const ofDrizzle = (cause: Error): Error =>
  Object.assign(new Error('Failed query: select 1\nparams: ', { cause }), { query: 'select 1', params: [] });
const ofSequelize = (original: Error): Error =>
  Object.assign(new Error('x'), { name: 'SequelizeDatabaseError', original });
const ofPrisma = (code: string, cause = {}): Error =>
  coded(code, { name: 'PrismaClientKnownRequestError', meta: { driverAdapterError: { cause } } });
const ofAdapter = (cause: object): Error => Object.assign(new Error('x', { cause }), { name: 'DriverAdapterError' });
const ofTransaction = (message: string): Error => Object.assign(ofPrisma('P2028'), { message });
const ofQuery = (cause: Error): Error =>
  Object.assign(new Error('x', { cause }), { name: 'SqlQueryError', kind: 'sql_query' });
const ofConnection = (cause: Error): Error =>
  Object.assign(new Error('x', { cause }), { name: 'SqlConnectionError', kind: 'sql_connection' });
const ofEnd = (end: string, cause: Error): Error =>
  coded(`RUNTIME.TRANSACTION_${end}_FAILED`, { name: 'RuntimeError', severity: 'error', cause });
const [down, deadlock] = [coded('ECONNREFUSED', refused), coded('40P01', { severity: 'ERROR' })];
const duplicate = coded('23505', { severity: 'ERROR' });
const [CONNECTION, OPERATIONAL] = ['ConnectionError', 'OperationalError'];

// The shapes are those of Drizzle 0.45, Sequelize 6, and Prisma 7 and 8. integration/worker/library-errors.test.ts has real errors.
test.each<[what: string, thrown: Error, names: string[]]>([
  ['an unknown host in fetch', fetchError(coded('ENOTFOUND', { syscall: 'getaddrinfo' })), [CONNECTION]],
  ['an invalid header in fetch', fetchError(coded('UND_ERR_INVALID_ARG')), []],
  ['an outage in Drizzle', ofDrizzle(down), [CONNECTION, OPERATIONAL]],
  ['a deadlock in Drizzle', ofDrizzle(deadlock), [OPERATIONAL]],
  ['a duplicate in Drizzle', ofDrizzle(duplicate), []],
  ['a lost connection in Sequelize', ofSequelize(new Error('Connection terminated unexpectedly')), [OPERATIONAL]],
  ['a duplicate in Sequelize', ofSequelize(duplicate), []],
  ['an outage in Prisma', ofPrisma('P1001'), [CONNECTION, OPERATIONAL]],
  ["an outage in Prisma's raw query", ofPrisma('P2010', { kind: 'DatabaseNotReachable' }), [CONNECTION, OPERATIONAL]],
  ['a deadlock in Prisma', ofPrisma('P2034'), [OPERATIONAL]],
  ['a shutdown in Prisma', ofPrisma('P2039', { kind: 'postgres', originalCode: '57P01' }), [OPERATIONAL]],
  ['a duplicate in Prisma', ofPrisma('P2002', { kind: 'UniqueConstraintViolation', originalCode: '23505' }), []],
  ['a conflict at a commit in Prisma 7', ofAdapter({ kind: 'TransactionWriteConflict' }), [OPERATIONAL]],
  ['a duplicate at a commit in Prisma 7', ofAdapter({ kind: 'UniqueConstraintViolation', originalCode: '23505' }), []],
  ['a late start in Prisma 7', ofTransaction('Unable to start a transaction in the given time.'), [OPERATIONAL]],
  ['a late query in Prisma 7', ofTransaction('A query cannot be executed on a committed transaction.'), []],
  ['an outage in Prisma 8', ofConnection(down), [CONNECTION, OPERATIONAL]],
  ['an outage at a rollback in Prisma 8', ofEnd('ROLLBACK', ofConnection(down)), [CONNECTION, OPERATIONAL]],
  ['a deadlock in Prisma 8', ofQuery(deadlock), [OPERATIONAL]],
  ['a deadlock at a commit in Prisma 8', ofEnd('COMMIT', ofQuery(deadlock)), [OPERATIONAL]],
  ['a duplicate at a commit in Prisma 8', ofEnd('COMMIT', ofQuery(duplicate)), []],
  ['a timeout in Prisma 8', coded('DRIVER.QUERY_TIMEOUT', { severity: 'error' }), [OPERATIONAL]],
  ['an outage in an HTTP client', coded('ECONNREFUSED', { ...refused, name: 'AxiosError' }), [CONNECTION]],
  ["an app's error around fetch", new Error('no rates', { cause: fetchError(down) }), []],
  ["an app's TypeError around a socket's", new TypeError('no rates', { cause: down }), []],
  ["an app's error around a deadlock", new DatabaseError('not saved', { cause: ofDrizzle(deadlock) }), []],
])("Python's names for %s", (_, thrown, names) => {
  expect([CONNECTION, OPERATIONAL].filter((name) => isOneOf(thrown, [name]))).toEqual(names);
});

test('a revoked proxy or an endless prototype chain matches Exception, but not a specific error name', () => {
  const { proxy: revoked, revoke } = Proxy.revocable({}, {});
  revoke();
  const endless = (): object => new Proxy({}, { getPrototypeOf: endless });
  for (const thrown of [revoked, endless()]) {
    expect(isOneOf(thrown, ['OSError'])).toBe(false);
    expect(isOneOf(thrown, ['Exception'])).toBe(true);
  }
});
