/** A small version of `npm run soak -- --backlog`. */
import { expect, test } from '@jest/globals';
import { startServer } from '../../support/redis.ts';
import { script } from '../../support/scripts.ts';

test.each([
  ['plain', 3000],
  ['late acks', 3000],
  ['limited', 3000],
  ['ordered', 3000],
  ['ETA', 3000],
  ['behind Python', 750],
  ['large messages', 5],
])('a backlog drains from a nearly full Redis: %s', async (kind, succeeded) => {
  const { drain } = await script('soak/backlog/drain');
  const { port } = await startServer();
  const server = { brokerUrl: `redis://127.0.0.1:${port}/0`, backendUrl: `redis://127.0.0.1:${port}/1` };
  expect(await drain({ server, kind, size: 3000, maxMemory: 12 * 2 ** 20 })).toMatchObject({ succeeded });
});
