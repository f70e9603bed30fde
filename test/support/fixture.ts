/**
 * Starts Redis for a test file, and closes what the tests open, whether they pass or fail.
 *
 *     const server = useRedis();
 *
 *     test('...', async () => {
 *       const proxy = await Proxy.start(server.freshDb());                      // registers itself
 *       const app = autoClose(new Celeriac('shop', { brokerUrl: proxy.url })); // close(), stop() or destroy()
 *       const folder = tempFolder();
 *       onCleanup(() => gate.resolve());                                        // anything else
 *     });
 *
 * The helpers in this folder register what they open: servers, clusters, proxies, ports, channels, workers, child
 * processes, APIs, browsers and projects. Use `autoClose` for objects from `src` or from a library. A test may also
 * close a resource itself, provided that closing it twice is harmless.
 *
 * | opened in                        | closed                                                   |
 * | -------------------------------- | -------------------------------------------------------- |
 * | a test or `beforeEach`           | after that test and its `afterEach` hooks                |
 * | `beforeAll` or `test.concurrent` | after the enclosing block or file and its `afterAll` hooks |
 * | module code or a `describe` body | after the file                                           |
 * | `keepForFile(() => ...)`         | after the file                                           |
 *
 * - Use `keepForFile` when a test opens something for later tests, such as a replacement for a shared worker.
 *   Call `useRedis()` at the top of such a file, so that Redis outlives it.
 * - Cleanups run in reverse order. Redis servers and folders come last, so clients can still reach a restarted server.
 * - A cleanup that throws, or takes more than a minute, fails the test or file. The remaining cleanups still run.
 * - Child processes are killed and channels are destroyed, so their leases stay in Redis. If later tests use the same
 *   database, write `autoClose(await startWorker(...))`, which stops the worker with SIGTERM first.
 */
import { beforeAll } from '@jest/globals';
import { testRedis, type TestRedis } from './redis.ts';

export { autoClose, keepForFile, onCleanup, tempFolder } from './cleanup.ts';

/** Runs a Redis server for the enclosing file or `describe` block. Call it above the hooks that use the server. */
export function useRedis(): TestRedis {
  let server: TestRedis | undefined;
  beforeAll(async () => {
    server = await testRedis();
  });
  const started = (): TestRedis => {
    if (server === undefined) throw new Error('Redis has not started: use it in a test, or in a hook below useRedis()');
    return server;
  };
  return {
    get url() {
      return started().url;
    },
    get port() {
      return started().port;
    },
    freshDb: () => started().freshDb(),
    stop: () => started().stop(),
  };
}
