/** Operations that would act on everything if their selection were ignored. */
import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../../src/index.ts';

const app = new Celeriac('checks', { brokerUrl: 'redis+socket:///nonexistent/redis.sock' });

test.each<['control' | 'history', string, unknown[], string]>([
  ['control', 'purge', ['mails'], 'one object with queues'],
  ['control', 'purge', [['mails']], 'one object with queues'],
  ['control', 'purge', [{ queue: 'mails' }], 'unknown option "queue"'],
  ['control', 'shutdown', ['celery@a'], 'destination'],
  ['control', 'shutdown', [{ hostname: 'celery@a' }], 'unknown option "hostname"'],
  ['control', 'cancelConsumer', ['mails', ['celery@a']], 'destination'],
  ['control', 'inspect', [['celery@a']], 'destination'],
  ['control', 'ping', [['celery@a']], 'destination'],
  ['control', 'revoke', ['a', true], 'terminate: true'],
  ['control', 'terminate', ['a', 'b'], 'one array'],
  ['history', 'rerun', ['a', { dry_run: true }], 'unknown option "dry_run"'],
  ['history', 'rerunAll', [['a'], { dry_run: true }], 'unknown option "dry_run"'],
  ['history', 'rerunAll', ['a'], 'an array of ids'],
  ['history', 'rerunAll', [new Set(['a'])], 'an array of ids'],
  ['history', 'rerunAll', [{ name: 'mails.*', dryRun: true }], 'unknown filter "dryRun"'],
])('app.%s.%s rejects %j', async (part, method, args, advice) => {
  const call = async (): Promise<unknown> =>
    Reflect.apply(Reflect.get(app[part], method) as () => unknown, app[part], args) as unknown;
  await expect(call()).rejects.toThrow(advice);
});
