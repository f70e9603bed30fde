/** The console shows what is true of a job, and each of its buttons does what it says. With a Python worker and Celery's beat. */
import { afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import type { Locator, Page } from 'playwright-core';
import type { WorkerProcess } from '../../../src/features/history/roster.ts';
import { Celeriac, chain, RedBeat, type Job, type JobManager } from '../../../src/index.ts';
import { hasChromium, Operator, yes } from '../../support/console.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { untilRecording } from '../../support/history.ts';
import { API_KEYS, startJobApi, type JobApi } from '../../support/job-api.ts';
import { startPythonBeat, startPythonWorker } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { releaseTest } from '../../support/release-run.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const beatScheduler = 'redbeat.RedBeatScheduler';

(hasChromium ? describe : describe.skip)('jobs in the console', () => {
  const redis = useRedis();
  let broker: string;
  let app: Celeriac;
  let api: JobApi;
  let jobs: JobManager;
  let operator: Operator;
  let page: Page;
  const gates = new Map<string, PromiseWithResolvers<void>>();
  const charged: string[] = [];
  const declined = new Set<string>();

  /** Holds the runs with this name until it is resolved. */
  function gate(name: string): PromiseWithResolvers<void> {
    const known = gates.get(name) ?? Promise.withResolvers();
    gates.set(name, known);
    return known;
  }

  beforeAll(async () => {
    broker = redis.freshDb();
    app = autoClose(
      new Celeriac('shop', { brokerUrl: broker, resultBackend: broker, workerSendTaskEvents: true, beatScheduler }),
    );
    app.configure({ logger: keepingLogger() });
    app.task('echo', (value: unknown) => value);
    app.task('order', { bind: true, job: true }, async (task, name: string) => {
      await task.step('charge', () => void charged.push(name));
      await task.step('pack', () => gate(name).promise);
      return task.step('ship', () => {
        if (declined.has(name)) throw new RangeError(`order ${name} has no address`);
        return 1;
      });
    });
    app.task('label', { acksLate: false }, async (name: string) => {
      await gate(name).promise;
      if (declined.has(name)) throw new RangeError(`no paper for ${name}`);
      return 1;
    });
    app.task('post', { deadLetterQueue: 'failed' }, (name: string) => {
      if (declined.has(name)) throw new RangeError('no stamp');
      return name;
    });
    app.task('mail', () => (declined.has('mail') ? Promise.reject(new RangeError('the server is down')) : null));
    app.task('refund', { bind: true, job: true }, (task) => task.waitFor('approval'));
    app.task('invoice', { bind: true, job: true }, (task) =>
      task.call('print', app.signature('echo', { args: [1] }).set({ queue: 'printer' })),
    );
    api = await startJobApi(broker, { beatScheduler, celeriacManagerRateLimit: 0 });
    jobs = api.manager;
    const worker = testWorker(app, {
      nodename: 'main@h',
      concurrency: 20,
      queues: app.queues.select({ nodename: 'main@h', include: ['celery', 'refunds', 'orders'] }),
    });
    [operator] = await Promise.all([
      Operator.start(api.server.url),
      startPythonWorker({ broker }, { args: ['-P', 'threads', '-c', '2', '-E', '-Q', 'legacy', '-n', 'python@h'] }),
      startPythonBeat({ broker }, { settings: {} }),
      worker.start(),
    ]);
    onCleanup(() => gates.forEach((each) => each.resolve()));
    ({ page } = operator);
    await untilRecording(app);
    await operator.open('selection');
    await operator.type('API key or token', API_KEYS.root.key);
    await operator.sees('Log out');
  });

  afterEach(() => expect(operator.troubles).toEqual([]));

  const untilJob = (id: string, check: (job: Job) => boolean): Promise<unknown> =>
    until(`a change of job ${id}`, async () => check(await jobs.getJob(id)));
  const untilStatus = (id: string, status: Job['status']) => untilJob(id, (job) => job.status === status);
  const untilPacking = (id: string) => untilJob(id, ({ steps }) => steps?.at(-1)?.name === 'pack');
  const showsState = (state: string): Promise<void> => operator.sees(state, page.locator('.page-status .state'));
  const offered = (): Promise<string[]> => page.locator('.page-head button:not([aria-haspopup])').allTextContents();

  /** Starts an order, which stays in its second step until its gate opens. */
  async function order(id: string, options = {}): Promise<void> {
    await jobs.createJob('order', { jobId: id, args: [id], ...options });
    await untilPacking(id);
  }

  async function pausedOrder(id: string): Promise<void> {
    await order(id);
    await jobs.pauseJob(id);
    gate(id).resolve();
    await untilStatus(id, 'paused');
  }

  async function failedOrder(id: string): Promise<void> {
    declined.add(id);
    gate(id).resolve();
    await jobs.createJob('order', { jobId: id, args: [id] });
    await untilStatus(id, 'failed');
    declined.delete(id);
  }

  async function select(...ids: string[]): Promise<Locator> {
    await operator.open('selection');
    await operator.open('jobs');
    for (const id of ids) await page.getByLabel(new RegExp(`^Select \\S+ ${id}$`, 'u')).dispatchEvent('click');
    return page.locator('.bulk');
  }

  test('before the first task, nothing offers to turn on the events of workers that send them', async () => {
    await operator.open('workers');
    await operator.row('Workers', /python@h.*unknown/su).waitFor();
    expect(await operator.action('Turn on events').count()).toBe(0);
    await operator.inspect();
    await operator.open('tasks');
    await operator.sees('The history has no task events.');
    expect(await operator.action('Turn on events').count()).toBe(0);

    const quiet = autoClose(new Celeriac('quiet', { brokerUrl: broker, taskDefaultQueue: 'quiet' }));
    quiet.configure({ logger: keepingLogger() });
    await testWorker(quiet, { nodename: 'quiet@h' }).start();
    await page.reload();
    await operator.act('Turn on events: all workers', '3 workers turned task events on');
    await page.getByText('The history has no task events.').waitFor({ state: 'hidden' });
  });

  test('an unregistered task that beat sends to a Python worker has its name in the lists', async () => {
    const redbeat = autoClose(new RedBeat(app));
    await redbeat.save({ name: 'digest', task: 'mails.digest', schedule: 1, options: { queue: 'legacy' } });
    await until('a failure', async () => (await app.history.list({ name: 'mails.digest' })).total > 0);
    await redbeat.delete('digest');
    await operator.open('tasks?state=FAILURE');
    await operator.row('Tasks', 'NotRegistered').getByRole('link', { name: 'mails.digest' }).first().waitFor();
    await operator.inspect();
    await operator.open('errors');
    await page.getByRole('link', { name: 'mails.digest', exact: true }).waitFor();
  });

  test('a requested pause is shown, and the job goes on under its id once it is withdrawn', async () => {
    await order('slow');
    await operator.open('jobs/slow');
    await operator.act('Pause', 'The job order slow stops at its next pause point.');
    await showsState('pausing');
    expect(await offered()).toEqual(['Withdraw the pause', 'Cancel']);
    await operator.inspect();
    await operator.open('jobs');
    await operator.row('Jobs', /pausing.*slow/su).waitFor();
    await operator.act('Withdraw the pause: order slow', 'The job order slow goes on without a pause.');
    await operator.row('Jobs', /running.*slow/su).waitFor();
    gate('slow').resolve();
    await untilStatus('slow', 'completed');
    expect((await jobs.getJob('slow')).resumedAs).toBeNull();
  });

  test('the withdrawal of a pause is not offered for a job whose message is acknowledged', async () => {
    await jobs.createJob('label', { jobId: 'early', args: ['early'] });
    await untilStatus('early', 'running');
    await jobs.pauseJob('early');
    await operator.open('jobs/early');
    await operator.sees('The request cannot be withdrawn');
    expect(await offered()).toEqual(['Cancel']);
    await expect(jobs.resumeJob('early')).rejects.toThrow('it was asked to pause, and has not stopped');
  });

  test('a pending job says why it waits, and offers the remedy', async () => {
    await jobs.createJob('echo', { jobId: 'nowhere', args: [1], queue: 'typo' });
    await operator.open('jobs/nowhere');
    await operator.sees(/^This job is in queue "typo".*, and no responding worker consumes this queue\./u);
    await operator.act('Pause', 'The job echo nowhere is paused.');

    await app.control.pauseQueue('orders');
    await jobs.createJob('echo', { jobId: 'held', args: [1], queue: 'orders' });
    await operator.open('jobs/held');
    await operator.sees(/^This job is .*, and the queue is paused\./u);
    await operator.inspect();
    await operator.act('Resume the queue', 'Queue orders is resumed.');
    await showsState('completed');
  });

  describe('with jobs that wait for values and for a child', () => {
    beforeAll(async () => {
      for (const jobId of ['r1', 'r2', 'r3']) await jobs.createJob('refund', { jobId, queue: 'refunds' });
      await jobs.createJob('invoice', { jobId: 'i1', queue: 'refunds' });
      await app.sendTask('echo', { args: [1], queue: 'refunds', countdown: 3600, taskId: 'later' });
      const parked = async () =>
        (await app.control.listWaiting({ queue: 'refunds', state: 'scheduled' })).tasks.filter(
          ({ isInWorker }) => !isInWorker,
        );
      await until('all to be parked', async () => (await parked()).length === 5);
    });

    test('they are suspended, not scheduled, and the overview counts the approvals', async () => {
      await operator.open('waiting?queue=refunds');
      await operator.row('Waiting tasks', /suspended.*r1.*a value in step "approval"/su).waitFor();
      await operator.row('Waiting tasks', /suspended.*i1.*a task in step "print"/su).waitFor();
      expect(await operator.row('Waiting tasks', 'scheduled').locator('.id').allTextContents()).toEqual(['later']);
      await operator.inspect();
      await operator.open('queues');
      await operator.sees('5', operator.row('Queues', 'refunds').locator('[data-title="Scheduled or suspended"]'));
      await operator.inspect();
      await operator.open();
      await operator.sees('Approvals 3');
      await operator.inspect();
      await operator.follow('Approvals 3');
      await operator.row('Jobs', 'r1').waitFor();
      expect(await operator.row('Jobs', 'refund').count()).toBe(3);
    });

    test('one that has its value does not ask for it, although its queue or the job is paused', async () => {
      const send = (id: string) =>
        operator.act(`Send a value: refund ${id}`, 'has received the value', (dialog) =>
          dialog.getByLabel('true', { exact: true }).check(),
        );
      await jobs.pauseJob('r2');
      await until('the stop', async () => (await jobs.getJob('r2')).state === 'PAUSED');
      await operator.open('jobs/r2');
      await send('r2');
      await operator.row('Steps', 'has its value').waitFor();
      expect(await offered()).toEqual(['Resume', 'Restart', 'Cancel']);

      await app.control.pauseQueue('refunds');
      await operator.open('jobs/r1');
      await send('r1');
      await operator.sees(/^This job is .*, and the queue is paused\./u);
      expect(await offered()).toEqual(['Resume the queue', 'Pause', 'Cancel']);
      await operator.inspect();
      await operator.open();
      await operator.follow('Approvals 1');
      await operator.row('Jobs', 'r3').waitFor();
      expect(await operator.row('Jobs', 'refund').count()).toBe(1);
      await app.control.resumeQueue('refunds');
      expect(await app.asyncResult('r1').get({ timeout: 60 })).toBe(true);
    });
  });

  test('a handled job says whether it was resumed or restarted, in the list and on its page', async () => {
    await Promise.all([pausedOrder('p-res'), pausedOrder('p-new'), failedOrder('f-res'), failedOrder('f-new')]);
    for (const id of ['p-res', 'f-res', 'p-new', 'f-new']) {
      const [verb, back] = id.endsWith('res') ? ['resumed', 'Resumes'] : ['restarted', 'Restarts'];
      const next = await (id.endsWith('res') ? jobs.resumeJob(id) : jobs.restartJob(id));
      await operator.open('jobs');
      await operator.row('Jobs', new RegExp(`${id}.*${verb} as job ${next.slice(0, 8)}`, 'su')).waitFor();
      await operator.open(`jobs/${id}`);
      await operator.sees(`It was ${verb} as job ${next.slice(0, 8)}.`);
      await operator.follow(`job ${next.slice(0, 8)}`);
      await operator.sees(`${back}job ${id}`);
    }
    await operator.open('tasks/p-new');
    await operator.sees(/^It is a job\. It was restarted as job /u);
    expect(await page.locator('.explanation').allTextContents()).not.toContainEqual(expect.stringContaining('resumed'));
  });

  test('a selection offers each action for the jobs that allow it', async () => {
    await order('busy');
    const bar = await select('busy', 'held');
    await operator.sees('2 selected', bar);
    const labels = ['Pause: 1 job', 'Restart: 1 job', 'Cancel: 1 job', 'Clear selection'];
    expect(await bar.getByRole('button').allInnerTexts()).toEqual(labels);
    await operator.sees('None of these jobs allows an action.', await select('f-res'));
    await operator.inspect();
  });

  test('a cancel that comes too late says so, and the failed job keeps its steps', async () => {
    declined.add('late');
    await order('late');
    await operator.open('jobs/late');
    await operator.act('Cancel', 'The job order late had already failed, so the cancel changed nothing.', async () => {
      gate('late').resolve();
      await untilStatus('late', 'failed');
    });
    declined.delete('late');
    await operator.act('Resume', 'keeps its finished steps');
    await showsState('completed');
    expect(charged.filter((name) => name === 'late')).toHaveLength(1);
  });

  test('the cancel of a selection counts only the jobs that it has cancelled', async () => {
    for (const id of ['c1', 'c2', 'c3']) await order(id);
    await (await select('c1', 'c2', 'c3')).getByRole('button', { name: 'Cancel: 3 jobs' }).click();
    for (const id of ['c1', 'c2']) gate(id).resolve();
    for (const id of ['c1', 'c2']) await untilStatus(id, 'completed');
    await page.locator('dialog [type=submit]').click();
    await operator.sees('1 job cancelled.');
    expect((await page.locator('.notice details p').allTextContents()).sort()).toEqual(
      ['c1', 'c2'].map((id) => `The job order ${id} had already completed, so the cancel changed nothing.`),
    );
    await operator.inspect();
    await operator.button('Close').click();
    await operator.open('jobs/c3');
    await operator.act('Restart', 'The job order c3 was restarted.', yes);
  });

  test('a revoke without terminate says that the running task goes on, and links to it', async () => {
    const sent = await app.sendTask('label', { args: ['revoked'], taskId: 'printing' });
    await operator.open('tasks/printing');
    await showsState('started');
    await operator.choose('Revoke');
    await page.locator('dialog [type=submit]').click();
    await operator.sees('1 task revoked. 1 task is already running, and goes on unless you terminate it.');
    expect(await page.locator('.notice a[href="#/tasks/printing"]').count()).toBe(2);
    gate('revoked').resolve();
    await until('its success', async () => (await sent.state()) === 'SUCCESS');
  });

  test('a purge cancels a queued job, and spares a task that is due tomorrow', async () => {
    await app.control.pauseQueue('orders');
    await jobs.createJob('echo', { jobId: 'purged', args: [1], queue: 'orders' });
    await app.sendTask('echo', { args: [1], queue: 'orders', countdown: 86_400, taskId: 'tomorrow' });
    await operator.open('queues/orders');
    await operator.row('Waiting tasks', /scheduled.*tomorrow/su).waitFor();
    await operator.act('Purge: orders', '1 message deleted from orders.', (dialog) =>
      operator.sees('1 message in orders. It cannot be undone. A job among them is cancelled', dialog),
    );
    await operator.open('jobs/purged');
    await showsState('cancelled');
    expect(await offered()).toEqual(['Restart']);
    await operator.open('waiting?queue=orders');
    await operator.row('Waiting tasks', /scheduled.*tomorrow/su).waitFor();
  });

  test.each([
    ['Resume', 'resumed', undefined],
    ['Restart', 'restarted', yes],
  ])('a failed job leaves the errors after "%s"', async (action, verb, answer) => {
    const id = `e-${verb.slice(0, 6)}`;
    await failedOrder(id);
    await operator.open(`errors?search=${id}`);
    await operator.row('Errors', `order ${id} has no address`).waitFor();
    const failedJobs = page.getByRole('link', { name: 'Open failed jobs' });
    expect(await failedJobs.getAttribute('href')).toBe('#/jobs?status=failed&task_name=order&continued=false');
    expect(await operator.action('Run all again').count()).toBe(0);
    await operator.open(`tasks?state=FAILURE&search=${id}`);
    await operator.table('Tasks').getByRole('checkbox', { name: 'Select all' }).check();
    await until('the links of the list and the selection', async () => (await failedJobs.count()) === 2);
    expect(await page.getByRole('button', { name: /^Run (?:all )?again/u }).count()).toBe(0);
    await page.getByRole('link', { name: 'Open job' }).click();
    await operator.act(action, `The job order ${id}`, answer);
    await showsState('completed');
    await operator.open(`tasks?name=order&search=${id}`);
    await operator.row('Tasks', `was ${verb} as another job`).waitFor();
    expect(await operator.action('Run again').count()).toBe(0);
    await operator.open(`errors?search=${id}`);
    await operator.sees(/^No failure/u);
  });

  test("a dead worker's page reruns its lost tasks without the jobs, which leave once they are resumed", async () => {
    await failedOrder('lost-job');
    const process = { id: 'dead', name: 'dead@h', language: 'node', pid: 1, status: 'lost', active: 2 };
    const run = { name: 'order', wasRunning: true, atMs: Date.now(), state: 'LOST', worker: 'dead@h', note: null };
    const tasks = ['lost-job', 'lost-task'].map((id) => ({ ...run, id }));
    const { history } = jobs.app;
    const read = history.past.bind(history);
    const dead = { ...process, tasks, fromMs: run.atMs, startedMs: null, lastSeenMs: run.atMs };
    const past = jest.spyOn(history, 'past').mockImplementation(async () => {
      const known = await read();
      return { ...known, task: () => undefined, workers: [...known.workers, dead as unknown as WorkerProcess] };
    });
    try {
      await operator.open('workers/dead');
      await operator.button('Run lost tasks again: 1 task').waitFor();
      expect(await page.getByRole('link', { name: 'Open job' }).getAttribute('href')).toBe('#/jobs/lost-job');
      await jobs.resumeJob('lost-job');
      expect((await history.departedWorkers())[0]?.tasks.map(({ state }) => state)).toEqual(['RESUMED', 'LOST']);
    } finally {
      await operator.open('jobs');
      past.mockRestore();
    }
  });

  releaseTest('the overview stops asking for reruns once they have succeeded', async () => {
    declined.add('mail');
    for (let at = 0; at < 6; at += 1) await app.sendTask('mail');
    await until('the failures', async () => (await app.history.list({ name: 'mail', state: 'FAILURE' })).total === 6);
    await operator.open();
    const advice = await operator.condition('Task mail fails');
    declined.delete('mail');
    await operator.open('errors?name=mail');
    await operator.act('Run all again: 6 tasks', '6 tasks sent again.', yes);
    await operator.open();
    await operator.sees(/problems? needs? attention|No problems found/u);
    await advice.waitFor({ state: 'detached' });
  });

  test('a dead letter leaves the errors once it is sent again', async () => {
    declined.add('letter');
    const sent = await app.sendTask('post', { args: ['letter'] });
    await operator.open('errors?name=post');
    await operator.row('Errors', 'no stamp').waitFor();
    declined.delete('letter');
    await operator.open('dead-letters');
    await operator.act('Send again: post', /^1 message/u, yes);
    expect(await sent.get({ timeout: 60 })).toBe('letter');
    await operator.open('errors?name=post');
    await operator.sees(/^No failure/u);
  });

  describe('on the page of the last task of a chain, which Python runs', () => {
    const blocker = (): Locator => page.locator('.card', { has: page.getByRole('heading', { name: 'Held up by' }) });
    const sendChain = (first: string, id: string) =>
      chain(
        app.signature(first, { args: [id] }).set({ taskId: id }),
        app.signature('echo'),
        app.signature('tasks.add', { args: [2] }).set({ taskId: `${id}-end`, queue: 'legacy' }),
      ).applyAsync();
    const lastResult = (id: string): Promise<unknown> => app.asyncResult(`${id}-end`).get({ timeout: 60 });

    test('an admin pauses and resumes the job that holds it up', async () => {
      await sendChain('order', 'first');
      await operator.open('jobs/first-end');
      await operator.sees(/it is held up by job order\[first\], which is running/u);
      await operator.act('Pause: order first', 'stops at its next pause point');
      gate('first').resolve();
      await operator.sees(/it is held up by job order\[first\], which is paused/u);
      expect(await blocker().getByRole('link').getAttribute('href')).toBe('#/jobs/first');
      await operator.inspect();
      await operator.act('Resume: order first', 'keeps its finished steps');
      expect(await lastResult('first')).toBe(3);
    });

    test("the first task's error is not shown as its own while the search runs", async () => {
      declined.add('jam');
      gate('jam').resolve();
      await sendChain('label', 'jam');
      await until('the failure', async () => (await app.asyncResult('jam-end').state()) === 'FAILURE');
      await until('the kept failure', async () => (await app.history.get('jam'))?.state === 'FAILURE');
      const [search, why] = [Promise.withResolvers<undefined>(), /\/jam-end\/why/u];
      await page.route(why, (request) => search.promise.then(() => request.continue()).catch(() => undefined));
      onCleanup(() => (search.resolve(undefined), page.unroute(why)));
      await operator.open('jobs/jam-end');
      await operator.sees('Looking for the task…');
      expect(await page.locator('main').innerText()).not.toMatch(/no paper|Restart/u);
      await operator.open('tasks/jam-end');
      await page.getByRole('heading', { name: 'Canvas' }).waitFor();
      expect(await page.locator('.explanation').count()).toBe(0);
      expect(await page.locator('main').innerText()).not.toMatch(/Traceback|Run again/u);
      search.resolve(undefined);
      await blocker().waitFor();
    });

    test.each([
      ['job', 'order', 'jobs', 'Resume', 'keeps its finished steps', undefined],
      ['task', 'label', 'tasks', 'Run again', '1 task sent again.', yes],
    ])(
      'the error is that of the failed %s, which an admin continues',
      async (id, name, view, action, notice, answer) => {
        declined.add(id);
        gate(id).resolve();
        await sendChain(name, id);
        await expect(lastResult(id)).rejects.toThrow(id);
        await until('the kept failure', async () => (await app.history.get(id))?.state === 'FAILURE');
        await operator.open(`${view}/${id}-end`);
        await operator.sees(
          `This task has not run, and has the state FAILURE only because of ${id} ${name}[${id}], which has failed: `,
        );
        expect(await page.locator('.explanation .bad, .timeline').count()).toBe(0);
        expect(await offered()).toEqual([]);
        await operator.inspect();
        declined.delete(id);
        await operator.act(`${action}: ${name} ${id}`, notice, answer);
        expect(await lastResult(id)).toBe(3);
      },
    );
  });
});
