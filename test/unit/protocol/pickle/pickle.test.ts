/** Pickle without Python: limits, damaged input and the writer's classes. test/interop/protocol/pickle.test.ts compares with Python. */
import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import {
  DateTime,
  Decimal,
  DecodeError,
  dumpPickle,
  Duration,
  EncodeError,
  loadPickle,
  TimeZone,
} from '../../../../src/index.ts';
import { MAX_OPCODES } from '../../../../src/protocol/pickle/scanner.ts';
import { PlainDate, PlainTime, Uuid } from '../../../../src/protocol/values/typed-values.ts';

const pickle = (opcodes: string): Buffer => Buffer.from(`\x80\x04${opcodes}.`, 'latin1');
const text = (value: string): string => `\x8c${String.fromCharCode(value.length)}${value}`;

const typed = [
  new DateTime('2026-01-02T03:04:05.000006+05:30'),
  new PlainDate(2026, 1, 2),
  new PlainTime('03:04:05.000006'),
  new Decimal('1.10'),
  new Uuid('12345678123456781234567812345678'),
  new Duration(-1, 5, 7),
  new TimeZone('Europe/Berlin'),
  new Set([1, 'a']),
  new Map<unknown, unknown>([[1, Buffer.of(255)]]),
];

test('values round-trip through dumpPickle and loadPickle', async () => {
  const values = fc
    .anything({ withBigInt: false, stringUnit: 'binary' })
    .map((value): unknown => JSON.parse(JSON.stringify([value])));
  await fc.assert(
    fc.property(values, fc.bigInt(), fc.double(), (value, wide, float) => {
      const expected = [value, Number.isSafeInteger(Number(wide)) ? Number(wide) : wide, float];
      expect(loadPickle(dumpPickle([value, wide, float]))).toEqual(expected);
    }),
    { seed: 36, numRuns: 300 },
  );
  expect(loadPickle(dumpPickle(typed))).toEqual(typed);
  expect(loadPickle(dumpPickle('a\ud800b\udfff😀'))).toBe('a\ud800b\udfff😀');
});

test('loading a corrupt pickle returns a value or throws DecodeError, never another error', async () => {
  const whole = dumpPickle({ status: 'FAILURE', result: typed, more: [2n ** 70n, 1.5, null] });
  const damage = fc.array(fc.tuple(fc.nat(whole.length - 1), fc.nat(255)), { minLength: 1, maxLength: 4 });
  let refused = 0;
  await fc.assert(
    fc.property(damage, (changes) => {
      const data = Buffer.from(whole);
      for (const [at, byte] of changes) data[at] = byte;
      try {
        loadPickle(data);
      } catch (error) {
        if (!(error instanceof DecodeError)) throw error;
        refused += 1;
      }
    }),
    { seed: 36, numRuns: 5000 },
  );
  expect(refused).toBeGreaterThan(1000);
  for (let size = 0; size < whole.length; size += 1)
    expect(() => loadPickle(whole.subarray(0, size))).toThrow(DecodeError);
});

test.each([
  ['a function', pickle(`cos\ngetcwd\n)R`), /class "os.getcwd", which is not plain data/],
  ['a class as a value', pickle(`cshop.models\nOrder\n`), /class "shop.models.Order"/],
  ['a name that JavaScript objects inherit', pickle(`c__proto__\nconstructor\n)R`), /class "__proto__.constructor"/],
  ['a list that contains itself', pickle(']\x94h\x00a'), /contains itself/],
  ['600 levels', pickle(`N${'\x85'.repeat(600)}`), /more than 512 levels/],
  ['a pair of pairs, 40 times', pickle(`N${'q\x00h\x00\x86'.repeat(40)}`), /too large when its shared values/],
  [
    'one long text, many times',
    pickle(`X\x00\x00\x01\x00${'a'.repeat(65_536)}\x94(${'h\x00'.repeat(5000)}t`),
    /too large/,
  ],
  ['a size beyond the end', pickle('\x8e\xff\xff\xff\xff\xff\xff\xff\x7f'), /ends too early/],
  ['an integer of a million bytes', pickle('\x8b\x00\x00\x10\x00'), /too many digits/],
  ['a persistent id', pickle('NQ'), /opcode 0x51 does not describe data/],
  ['protocol 0', Buffer.from('I1\n.'), /protocols 2 to 5/],
  ['an unknown zone', pickle(`czoneinfo\nZoneInfo\n${text('Mars/Olympus')}\x85R`), /not a time zone/],
])('loadPickle rejects %s', (_what, data, reason) => {
  expect(() => loadPickle(data)).toThrow(DecodeError);
  expect(() => loadPickle(data)).toThrow(reason);
});

test('a pickle with too many opcodes is rejected', () => {
  expect(() => loadPickle(pickle('N0'.repeat(MAX_OPCODES / 2)))).toThrow(/more than 10000000 opcodes/);
});

test('loadPickle treats __proto__ as an ordinary key', () => {
  const value = loadPickle(pickle(`}${text('__proto__')}}${text('polluted')}\x88ss`)) as object;
  expect(Object.getPrototypeOf(value)).toBe(Object.prototype);
  expect(Object.keys(value)).toEqual(['__proto__']);
});

test('a pickled object is read as an exception only in positions where Celery stores one', () => {
  const error = `cshop\nSoldOut\n${text('no')}cshop\nOrder\n)\x81\x86R`;
  const stored = { exc_type: 'SoldOut', exc_message: ['no', '<shop.Order object>'], exc_module: 'shop' };
  const meta = (status: string): string => `}(${text('status')}${text(status)}${text('result')}${error}u`;
  expect(loadPickle(pickle(meta('FAILURE')))).toEqual({ status: 'FAILURE', result: stored });
  expect(loadPickle(pickle(`](K\x01${text('id')}${text('FAILURE')}${error}e`))).toEqual([1, 'id', 'FAILURE', stored]);
  expect(loadPickle(pickle(error), { isException: true })).toEqual(stored);
  expect(() => loadPickle(pickle(meta('SUCCESS')))).toThrow(/shop.SoldOut/);
  expect(() => loadPickle(pickle(`${meta('FAILURE')}\x85`))).toThrow(/shop.SoldOut/);
});

test('dumpPickle writes class instances as plain data, and rejects unsupported values', () => {
  class Order {
    readonly id = 1;
  }
  expect(dumpPickle(new Order())).toEqual(dumpPickle({ id: 1 }));
  expect(() => dumpPickle({ args: [new TypeError('no')] })).toThrow(/value.args\[0\]/);
  expect(() => dumpPickle(new Set([{}]))).toThrow(EncodeError);
});
