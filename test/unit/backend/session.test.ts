import { afterEach, expect, jest, test } from '@jest/globals';
import type { Connection, Dialect, Driver } from '../../../src/backend/sql/driver.ts';
import { Session } from '../../../src/backend/sql/session.ts';
import { sql } from '../../../src/backend/sql/statement.ts';

afterEach(() => void jest.useRealTimers());

test.each([
  ['open', 10],
  ['begin', 120],
  ['query', 120],
])(
  'a connection that hangs in %s() is closed after %i s, and the next operation opens another',
  async (method, seconds) => {
    jest.useFakeTimers();
    const closed: number[] = [];
    let opened = 0;
    const driver: Driver = {
      dialect: {} as Dialect,
      classifyError: () => 'transient',
      connection: (): Connection => {
        const number = (opened += 1);
        return {
          isUsable: () => true,
          open: () => Promise.resolve(),
          begin: () => Promise.resolve(),
          query: () => Promise.resolve({ rows: [{ number }], columns: ['number'] }),
          close: () => void closed.push(number),
          ...(number === 1 && {
            [method]: () => (closed.length > 0 ? Promise.reject(new Error('closed')) : new Promise(() => undefined)),
          }),
        };
      },
    };
    const session = new Session(driver, 25);
    const select = (): Promise<unknown> => session.transact(async (query) => (await query(sql`SELECT 1`)).rows);
    const failure = select().catch((error: unknown) => error);
    await jest.advanceTimersByTimeAsync(seconds * 1000 - 1);
    expect(closed).toEqual([]);
    await jest.advanceTimersByTimeAsync(1);
    expect(await failure).toMatchObject({ kind: 'transient', message: `no reply within ${seconds} s` });
    expect(closed).toEqual([1]);
    expect(await select()).toEqual([{ number: 2 }]);
  },
);
