import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { runTask } from '../../../src/testing/index.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

async function receive(args: unknown[], serializer = 'json'): Promise<{ seen: unknown[]; lines: string[] }> {
  const [seen, lines]: [unknown[], string[]] = [[], []];
  const app = new Celeriac('test');
  app.configure({ logger: keepingLogger(lines) });
  await runTask(
    app.task('keep', { serializer }, (...values: unknown[]) => seen.push(...values)),
    { args },
  );
  return { seen, lines };
}

test("runTask converts arguments with the task's serializer, and warns of what it cannot encode", async () => {
  expect(await receive([5n, new Map([['a', undefined]]), new URL('https://example.org')])).toEqual({
    seen: [5, {}, 'https://example.org/'],
    lines: [],
  });
  const circle: unknown[] = [];
  circle.push(circle);
  for (const value of [new Set([1]), circle])
    expect((await receive([value])).lines).toEqual([
      expect.stringContaining('delay() would refuse: cannot encode args[0]'),
    ]);
  expect((await receive([new Set([1])], 'pickle')).lines).toEqual([]);
});

test('runTask passes test doubles as they are, converts the values around them, and warns', async () => {
  class Mailer {
    readonly sent = [];
  }
  const [callback, stub, mailer] = [() => 1, { send: () => 1 }, new Mailer()];
  const { seen, lines } = await receive([callback, stub, { mailer, count: 5n }]);
  expect(seen).toStrictEqual([callback, stub, { mailer, count: 5 }]);
  expect(seen[1]).toBe(stub);
  expect(lines).toEqual([expect.stringContaining('WARNING runTask passes args[0], args[1], args[2].mailer to keep')]);
});
