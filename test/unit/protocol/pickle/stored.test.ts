/** Objects that are recognized by their shape in stored results, and the reader's memory use. */
import { expect, test } from '@jest/globals';
import { DateTime, loadPickle } from '../../../../src/index.ts';
import { loadStoredPickle } from '../../../../src/protocol/pickle/read.ts';

const pickle = (opcodes: string): Buffer => Buffer.from(`\x80\x04${opcodes}.`, 'latin1');
const text = (value: string): string => `\x8c${String.fromCharCode(value.length)}${value}`;
const name = (path: string): string => `c${path.replace(/\.(?=\w+$)/u, '\n')}\n`;
const reduce = (path: string, args: string): string => `${name(path)}(${args}tR`;
const newObject = (path: string, args: string): string => `${name(path)}(${args}t\x81`;

test.each([
  ['a SafeString', newObject('django.utils.safestring.SafeString', text('<b>')), '<b>'],
  ['a named tuple', newObject('shop.Point', `K\x01${reduce('shop.Status', text('paid'))}`), [1, 'paid']],
  ['an enum of numbers', reduce('__main__.Level', 'K\x02'), 2],
  ['an HTTP status', reduce('http.HTTPStatus', 'K\xc8'), 200],
  ['an enum as a key', `}${reduce('shop.Status', text('paid'))}K\x01s`, { paid: 1 }],
])('%s is unpickled as plain data in a result, but not in a task message', (_what, opcodes, value) => {
  expect(loadStoredPickle(pickle(opcodes), 'SUCCESS')).toEqual(value);
  expect(() => loadPickle(pickle(opcodes))).toThrow(/not plain data: send its fields/u);
});

test.each([
  ['a function', reduce('shop.tasks.restore', text('a'))],
  ['an exception', reduce('shop.StockError', text('a'))],
  ['a path', reduce('pathlib.PosixPath', text('a'))],
  ['an address, which is pickled as a number', reduce('ipaddress.IPv4Address', 'K\x01')],
  ['a complex number that is created by __new__', newObject('builtins.complex', 'K\x01K\x02')],
  ['a named tuple with one field', newObject('shop.Id', 'K\x01')],
  ['an object with attributes', `${newObject('shop.Point', 'K\x01K\x02')}}${text('z')}K\x03sb`],
  ['a call with two arguments', reduce('shop.Money', `K\x01${text('EUR')}`)],
])('%s is rejected in a result, but becomes a placeholder in a progress update', (_what, opcodes) => {
  expect(() => loadStoredPickle(pickle(opcodes), 'SUCCESS')).toThrow(/not plain data: return its fields/u);
  expect(loadStoredPickle(pickle(opcodes), 'PROGRESS')).toMatch(/^<[\w.]+ object>$/u);
});

test('an enum pickled by name is rejected with a hint to return its value', () => {
  const byName = pickle(reduce('builtins.getattr', name('shop.Status') + text('PAID')));
  expect(() => loadStoredPickle(byName, 'SUCCESS')).toThrow(/only the name "shop.Status.PAID".*return its value/u);
});

test("pickled data of Django REST framework's serializers is decoded as a plain object or array", () => {
  const rows = reduce('builtins.list', `]${reduce('builtins.dict', `}${text('id')}K\x01s`)}a`);
  expect(loadStoredPickle(pickle(rows), 'SUCCESS')).toEqual([{ id: 1 }]);
  expect(() => loadPickle(pickle(reduce('builtins.dict', 'K\x01')))).toThrow(/other arguments/u);
});

const attribute = (owner: string, member: string): string => reduce('builtins.getattr', name(owner) + text(member));

test.each([
  ['a class method, as in pydantic', `${attribute('shop.Invalid', 'from_data')}(${text('a')}tR`, 'Invalid'],
  ['a function, as in botocore', reduce('boto._rebuild', `${name('shop.Denied')}(${text('a')}t}`), 'Denied'],
  ['a nested class in protocol 2', `${attribute('shop.Order', 'Missing')}(${text('a')}tR`, 'Order.Missing'],
])('an exception that is rebuilt by %s has the name of its class', (_what, opcodes, type) => {
  const exception = { exc_type: type, exc_message: ['a'], exc_module: 'shop' };
  expect(loadStoredPickle(pickle(opcodes), 'FAILURE')).toEqual(exception);
});

test('an overly long class name is rejected', () => {
  const opcodes = reduce(`shop.${'A'.repeat(2000)}`, 'K\x01');
  expect(() => loadStoredPickle(pickle(opcodes), 'SUCCESS')).toThrow(/the name of a class is too long/u);
});

test('each reference to a shared value gets its own copy', () => {
  const inner = `]${reduce('decimal.Decimal', text('1.5'))}a`;
  const [first, second] = loadPickle(pickle(`}\x94${text('a')}${inner}sh\x00\x86`)) as { a: unknown[] }[];
  expect(first?.a.map(String)).toEqual(['1.5']);
  expect(second).toEqual(first);
  expect(second?.a).not.toBe(first?.a);
});

test('a pickle whose objects would need far more memory than the equivalent JSON is rejected', () => {
  expect(() => loadPickle(pickle(`(${'\x8f'.repeat(400_000)}t`))).toThrow(/too many objects for its size/u);
  expect(loadPickle(pickle(`(${'}\x94'.repeat(1_200_000)}t`))).toHaveLength(1_200_000);
});

const berlin = reduce('zoneinfo.ZoneInfo', text('Europe/Berlin'));
const anHour = reduce('datetime.timedelta', 'K\x00M\x10\x0eK\x00');

test.each([
  ['the tzoffset of dateutil 4', reduce('dateutil.tz.tz.tzoffset', `N${anHour}`), 0, '2024-01-01T00:00:00+01:00'],
  ['a repeated time', berlin, 0, '2026-10-25T02:30:00+02:00'],
  ['a repeated time with fold', berlin, 1, '2026-10-25T02:30:00+01:00'],
  ['a skipped time', berlin, 0, '2026-03-29T02:30:00+01:00'],
  ['a skipped time with fold', berlin, 1, '2026-03-29T02:30:00+02:00'],
  ['a time just after a change', berlin, 0, '2026-03-29T03:00:00+02:00'],
  ['an offset with seconds', berlin, 0, '1880-01-01T00:00:00+00:53:28'],
])('%s is unpickled with the UTC offset that Python gives it', (_what, zone, fold, expected) => {
  const [year = 0, month = 0, ...rest] = expected.slice(0, 19).split(/\D/u).map(Number);
  const packed = String.fromCharCode(year >> 8, year & 0xff, month + fold * 0x80, ...rest, 0, 0, 0);
  const time = loadPickle(pickle(reduce('datetime.datetime', `C\x0a${packed}${zone}`)));
  expect(time instanceof DateTime && time.isoformat()).toBe(expected);
});
