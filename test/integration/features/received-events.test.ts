/** A message that is parked before a worker has reported it gets one `task-received`, from which Flower takes its name. */
import { expect, test } from '@jest/globals';
import { Celeriac, JobManager } from '../../../src/index.ts';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { QUICK_DISCOVERY, testWorker } from '../../support/worker.ts';

const server = useRedis();
const keys = new BrokerKeys();

async function watchedApp(settings = {}) {
  const url = server.freshDb();
  const lines: string[] = [];
  const events: Record<string, unknown>[] = [];
  const app = autoClose(
    new Celeriac('shop', { brokerUrl: url, resultBackend: url, workerSendTaskEvents: true, ...settings }),
  );
  app.configure({ logger: keepingLogger(lines) });
  await autoClose(app.events.receiver({ '*': (event) => void events.push(event) })).start();

  async function expectReceivedOnce(id: string, args: string): Promise<void> {
    const own = () => events.filter(({ uuid, type }) => uuid === id && type !== 'task-sent');
    await until('the task has succeeded', () => own().some(({ type }) => type === 'task-succeeded'));
    expect(own()).toMatchObject([
      { type: 'task-received', name: 'index', args },
      { type: 'task-started' },
      { type: 'task-succeeded' },
    ]);
    expect(lines.filter((line) => line.endsWith(`[${id}] received`))).toHaveLength(1);
  }
  return { app, expectReceivedOnce };
}

const KINDS = [
  ['plain task', {}],
  ['job', { job: true }],
  ['limited task', { limits: { concurrency: 1 } }],
  ['unique task', { unique: { by: [] } }],
] as const;
const debounce = { key: 'page', wait: 0.01 };

test.each(KINDS)('a debounced call of a %s is received once', async (_kind, options) => {
  const { app, expectReceivedOnce } = await watchedApp();
  app.task('index', options, (page: number) => page);
  await testWorker(app).start();
  await expectReceivedOnce((await app.sendTask('index', { args: [1], debounce })).id, '(1,)');
});

test('a debounced call that takes over the turn of a waiting one is received once, with its own arguments', async () => {
  const { app, expectReceivedOnce } = await watchedApp(QUICK_DISCOVERY);
  let isBusy = false;
  app.task('busy', () => {
    isBusy = true;
    return until('the test frees the slot', () => !isBusy);
  });
  app.task('index', (page: number) => page);
  await testWorker(app, { concurrency: 1 }).start();
  await app.sendTask('busy');
  await until('the slot is taken', () => isBusy);
  const overdue = { ...debounce, maxWait: debounce.wait };
  const { id } = await app.sendTask('index', { args: [1], debounce: overdue });
  await until(
    'the worker holds the call',
    async () => (await app.broker.command('ZCARD', keys.parked('celery'))) === 0,
  );
  await app.sendTask('index', { args: [2], debounce: overdue });
  isBusy = false;
  await expectReceivedOnce(id, '(2,)');
});

test.each(KINDS)('a %s that is resumed before it has stopped is received once', async (_kind, options) => {
  const { app, expectReceivedOnce } = await watchedApp();
  const jobs = autoClose(new JobManager(app));
  app.task('index', { ...options, bind: true }, async (task, page: number) => {
    if (task.request.id !== 'first') return page;
    await until('the new job is parked', () => app.broker.command('ZCARD', keys.parked('celery')));
    return until('the job pauses', () => task.pausePoint({ next: 1 }));
  });
  await testWorker(app).start();
  await app.sendTask('index', { args: [1], taskId: 'first', headers: { metadata: {} } });
  await until('the job runs', async () => (await jobs.getJob('first').catch(() => null))?.status === 'running');
  // Like Python, this sender does not know the task's options.
  const manager = autoClose(new Celeriac('manager', { brokerUrl: app.config.brokerUrl }));
  const resumed = await manager.sendTask('index', {
    args: [1],
    kwargs: { resume_from: null, original_job_id: 'first' },
  });
  await expectReceivedOnce(resumed.id, '(1,)');
});
