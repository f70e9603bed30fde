/** Operations that would act on everything if their selection were ignored. */
import { expect, test } from '@jest/globals';
import { Celeriac, JobManager, startWorker } from '../../../../src/index.ts';

const app = new Celeriac('checks', { brokerUrl: 'redis+socket:///nonexistent/redis.sock' });
const { control, history, deadLetters } = app;
const parts = { app, control, history, deadLetters, jobs: new JobManager(app) };

test.each<[keyof typeof parts, string, unknown[], string]>([
  ['control', 'purge', ['mails'], 'one object with queues'],
  ['control', 'purge', [['mails']], 'one object with queues'],
  ['control', 'purge', [{ queue: 'mails' }], 'unknown filter "queue"'],
  ['control', 'purge', [{ queue: [] }], 'unknown filter "queue"'],
  ['control', 'purge', [[]], 'one object with queues'],
  ['control', 'purge', [''], 'one object with queues'],
  ['control', 'purge', [null], 'one object with queues'],
  ['control', 'purge', [{ queues: null }], 'must be a list'],
  ['control', 'purge', [{ queues: 'mails' }], 'must be a list'],
  ['control', 'purge', [{ queues: undefined }], 'the filter queues of purge() is empty'],
  ['control', 'listWaiting', [{ task: 'mails.send' }], 'unknown filter "task"'],
  ['control', 'listWaiting', [{ search: '' }], 'the filter search of listWaiting() is empty'],
  ['control', 'listWaiting', [{ problem: 'lost' }], 'must be one of unreadable, abandoned'],
  ['control', 'shutdown', [{ pattern: '', matcher: 'pcre' }], 'pattern is empty'],
  ['control', 'cancelConsumer', ['mails', { hostname: 'celery@a' }], 'unknown option "hostname"'],
  ['control', 'revoke', ['a', { destinations: ['celery@a'] }], 'unknown option "destinations"'],
  ['control', 'poolRestart', [['celery@a']], 'destination'],
  ['control', 'shutdown', ['celery@a'], 'destination'],
  ['control', 'shutdown', [{ hostname: 'celery@a' }], 'unknown option "hostname"'],
  ['control', 'cancelConsumer', ['mails', ['celery@a']], 'destination'],
  ['control', 'inspect', [['celery@a']], 'destination'],
  ['control', 'ping', [['celery@a']], 'destination'],
  ['control', 'revoke', ['a', true], 'terminate: true'],
  ['control', 'terminate', ['a', 'b'], 'one array'],
  ['history', 'rerun', ['a', { dry_run: true }], 'unknown option "dry_run"'],
  ['history', 'rerunAll', [['a'], { dry_run: true }], 'unknown option "dry_run"'],
  ['history', 'rerunAll', ['a'], 'takes one object'],
  ['history', 'rerunAll', [new Set(['a'])], 'takes one object'],
  ['history', 'rerunAll', [{ name: 'mails.*', dryRun: true }], 'unknown filter "dryRun"'],
  ['history', 'rerunAll', [undefined], 'To select all, pass {}'],
  ['history', 'rerunAll', [{ ids: undefined }], 'the filter ids of rerunAll() is empty'],
  ['history', 'rerunAll', [{ group: undefined, since: new Date(0) }], 'the filter group of rerunAll() is empty'],
  ['history', 'rerunAll', [{ ids: undefined, name: 'mails.*' }], 'the filter ids of rerunAll() is empty'],
  ['history', 'rerunAll', [{ name: 'mails.*', since: undefined }], 'the filter since of rerunAll() is empty'],
  ['history', 'rerunAll', [null], 'takes one object'],
  ['history', 'rerunAll', [{ ids: null }], 'must be a list'],
  ['history', 'rerunAll', [{ search: '' }], 'is empty'],
  ['history', 'rerunAll', [{ since: null }], 'is empty'],
  ['history', 'list', [{ task_name: 'a' }], 'unknown filter "task_name"'],
  ['history', 'list', [{ name: ['a', 'b'] }], 'must be one value'],
  ['history', 'list', [{ lacks: 'worker' }], 'must be one of name, queue, wait'],
  ['history', 'list', [new URLSearchParams('name=a')], 'takes one object'],
  ['history', 'failureGroups', [{ since: new Date(NaN) }], 'not a valid time'],
  ['history', 'suggestions', ['mails'], 'takes one object'],
  ['history', 'taskStatistics', [{ queue: 'mails' }], 'unknown filter "queue"'],
  ['history', 'queueStatistics', [{ queue: null }], 'is empty'],
  ['deadLetters', 'list', ['mails'], 'takes one object'],
  ['deadLetters', 'page', ['mails'], 'takes one object'],
  ['deadLetters', 'page', [{ queues: ['mails'] }], 'unknown filter "queues"'],
  ['deadLetters', 'discard', [{ queue: 'mails', taskName: 'a' }], 'unknown filter "taskName"'],
  ['deadLetters', 'discard', [{ queue: '' }], 'is empty'],
  ['deadLetters', 'discard', [{ queue: undefined }], "a list of ids, { queue } or 'all'"],
  ['deadLetters', 'requeue', [undefined], "a list of ids, { queue } or 'all'"],
  ['jobs', 'listJobs', [{ user_id: 'ann' }], 'unknown filter "user_id"'],
  ['jobs', 'listJobs', [{ userId: undefined, limit: 5 }], 'the filter userId of listJobs() is empty'],
  ['jobs', 'listJobs', ['ann'], 'takes one object'],
  ['jobs', 'listJobs', [{ userId: null }], 'is empty'],
  ['jobs', 'listJobs', [{ status: 'FAILURE' }], 'must be one of pending'],
  ['app', 'why', ['a', { queue: 'mails' }], 'unknown filter "queue"'],
])('%s.%s rejects %j', async (part, method, args, advice) => {
  const call = async (): Promise<unknown> =>
    Reflect.apply(Reflect.get(parts[part], method) as () => unknown, parts[part], args) as unknown;
  await expect(call()).rejects.toThrow(advice);
});

test('a worker does not take an empty list of queues for all queues', async () => {
  await expect(startWorker(app, { queues: [] })).rejects.toThrow('queues is an empty list');
});
