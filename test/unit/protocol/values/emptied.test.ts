import { runInNewContext } from 'node:vm';
import { expect, test } from '@jest/globals';
import { dumps } from '../../../../src/protocol/serializers/json.ts';
import { encodePayload } from '../../../../src/protocol/serializers/serializers.ts';
import { warnIfEmptied } from '../../../../src/protocol/values/emptied.ts';
import { refuseEmptied } from '../../../../src/protocol/values/encodable.ts';

class Price {
  readonly #cents = 250;
  get cents(): number {
    return this.#cents;
  }
}

function taskNamed(name: string) {
  const lines: string[] = [];
  return { name, lines, logger: { warn: (line: string) => void lines.push(line) } };
}

test.each(['json', 'msgpack', 'yaml', 'pickle'])('%s reports each class that it empties, at any depth', (format) => {
  const task = taskNamed(`nested.${format}`);
  const value = { reply: new Response('paid'), more: [new Map([['file', new Blob(['text'])]]), new Price()] };
  const encoded = warnIfEmptied(task, 'its result', () => encodePayload(value, format));
  expect(encoded).toEqual(encodePayload({ reply: { ok: true, status: 200 }, more: [{ file: {} }, {}] }, format));
  expect(task.lines.toSorted()).toEqual(
    ['Blob', 'Price'].map((name): unknown =>
      expect.stringContaining(`Task nested.${format}: an object of type ${name} in its result is serialized as {}`),
    ),
  );
});

test.each(['json', 'msgpack', 'yaml', 'pickle'])('%s reports a class whose getters do not arrive', (format) => {
  class Line extends Price {
    readonly sku = 'a';
  }
  const task = taskNamed(`getters.${format}`);
  warnIfEmptied(task, 'its result', () => encodePayload({ lines: [new Line(), new Line()] }, format));
  expect(task.lines).toEqual([
    expect.stringContaining('Line in its result arrives without its getters, such as "cents"'),
  ]);
});

test('the warning comes once for each task and class', () => {
  const [first, second] = [taskNamed('first'), taskNamed('second')];
  for (const task of [first, second, first]) warnIfEmptied(task, 'its result', () => dumps([new Price(), new Price()]));
  expect([first.lines.length, second.lines.length]).toEqual([1, 1]);
});

test('values that lose nothing cause no warning', () => {
  class Point {
    readonly x = 1;
  }
  class Shown extends Price {
    toJSON(): unknown {
      return {};
    }
  }
  const task = taskNamed('intact');
  const values = [{}, Object.create(null), runInNewContext('({})'), new Map(), new Date(0), new Point(), new Shown()];
  warnIfEmptied(task, 'its result', () => dumps(values));
  expect(task.lines).toEqual([]);
});

test.each(['json', 'msgpack', 'yaml', 'pickle'])('%s refuses an argument that would lose its data', (format) => {
  class Secret {
    readonly #text = 'a';
    reveal(): string {
      return this.#text;
    }
  }
  class Discount extends Price {}
  const platform = [new FormData(), new Response('a'), new Headers(), new URLSearchParams('a=1'), [1].values()];
  for (const value of [...platform, new Price(), new Discount(), new Secret()])
    expect(() => refuseEmptied(() => encodePayload({ value }, format))).toThrow(
      /value\.value: .* would arrive as \{\}/u,
    );
  expect(dumps(new Price())).toBe('{}');
});

test('an instance without fields or getters is a valid argument', () => {
  class Refresh {
    describe(): string {
      return 'refresh #1 in #fff';
    }
  }
  expect(refuseEmptied(() => dumps([new Refresh(), Object.create(null), runInNewContext('({})')]))).toBe(
    '[{}, {}, {}]',
  );
});

test('a value that is refused, or encoded for another purpose, is not blamed on the next task', () => {
  const task = taskNamed('innocent');
  expect(() => warnIfEmptied(task, 'its result', () => dumps([new Price(), new Set()]))).toThrow('a Set');
  dumps(new Price());
  warnIfEmptied(task, 'its result', () => dumps({}));
  expect(task.lines).toEqual([]);
});
