/** The console offers only what the manager allows, and says what has happened. With a Python worker. */
import { afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import type { Locator, Page } from 'playwright-core';
import { Celeriac, chain, RedBeat, type Job, type JobManager } from '../../../src/index.ts';
import { hasChromium, Operator, yes } from '../../support/console.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { untilRecording } from '../../support/history.ts';
import { API_KEYS, keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { startPythonWorker, startWorker } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';
import { checkAction } from '../../../src/manager/resumption.ts';

const beatScheduler = 'redbeat.RedBeatScheduler';
const DAY = 86_400;

(hasChromium ? describe : describe.skip)('the actions of the console', () => {
  const redis = useRedis();
  let broker: string;
  let app: Celeriac;
  let api: JobApi;
  let jobs: JobManager;
  let operator: Operator;
  let page: Page;
  const gates = new Map<string, PromiseWithResolvers<void>>();
  const gate = (name: string) => gates.getOrInsertComputed(name, () => Promise.withResolvers());
  const declined = new Set<string>();
  /** The name of each order, as often as it has begun. */
  const charged: string[] = [];

  function defineTasks(shop: Celeriac): void {
    const work = (name: string): string => {
      if (declined.has(name)) throw new RangeError(`${name} is declined`);
      return name;
    };
    shop.task('work', work);
    shop.task('post', { deadLetterQueue: 'failed' }, work);
    shop.task('post quietly', { deadLetterQueue: 'failed', sendEvents: false }, work);
    shop.task('hold', (name: string) => gate(name).promise);
    shop.task('order', { bind: true, job: true }, async (task, name: string) => {
      await task.step('charge', () => void charged.push(name));
      await task.step('pack', () => gate(name).promise);
      return task.step('ship', () => work(name));
    });
    shop.task('refund', { bind: true, job: true }, (task) => task.waitFor('approval'));
    shop.task('rows', { bind: true, job: true }, (task, name: string) =>
      task.processWithCheckpoints([0, 1, 2], (row) => gate(`${name} ${row}`).promise, { every: 1 }),
    );
  }

  beforeAll(async () => {
    broker = redis.freshDb();
    app = autoClose(
      new Celeriac('shop', { brokerUrl: broker, resultBackend: broker, workerSendTaskEvents: true, beatScheduler }),
    );
    app.configure({ logger: keepingLogger() });
    defineTasks(app);
    api = await startJobApi(broker, { beatScheduler, celeriacManagerRateLimit: 0 }, defineTasks);
    jobs = api.manager;
    [operator] = await Promise.all([
      Operator.start(api.server.url),
      startPythonWorker({ broker }, { args: ['-P', 'threads', '-c', '2', '-E', '-Q', 'legacy', '-n', 'python@h'] }),
      testWorker(app, { nodename: 'main@h', concurrency: 100 }).start(),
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
  const untilState = (id: string, state: string): Promise<unknown> =>
    until(`${id} to be ${state}`, async () => (await api.app.history.past()).task(id)?.state === state);
  const waiting = async (id: string) =>
    (await app.control.listWaiting({ search: id })).tasks.find((task) => task.id === id);

  /** Opens a view anew, so that it reads its data at once. */
  async function open(fragment: string): Promise<void> {
    await operator.open('selection');
    await operator.sees('Counted tasks');
    await operator.open(fragment);
  }

  async function running(id: string): Promise<void> {
    await jobs.createJob('order', { jobId: id, args: [id] });
    await untilJob(id, ({ steps }) => steps?.at(-1)?.name === 'pack');
  }

  async function ended(id: string, status: 'failed' | 'completed'): Promise<void> {
    if (status === 'failed') declined.add(id);
    gate(id).resolve();
    await jobs.createJob('order', { jobId: id, args: [id] });
    await untilStatus(id, status);
    declined.delete(id);
    gates.delete(id);
  }

  async function failedTask(name: string, id: string): Promise<void> {
    declined.add(id);
    await app.sendTask(name, { args: [id], taskId: id });
    await untilState(id, 'FAILURE');
    await until(
      'its kept failure',
      async () => (await api.app.history.rerunAll([id], { dryRun: true })).sent.length > 0,
    );
    declined.delete(id);
  }

  /** For each button, its notice, and a check of what the notice says. */
  const BUTTONS: Record<string, readonly [notice: RegExp, isTrue: (id: string) => Promise<boolean>]> = {
    Pause: [
      /is paused|stops at its next pause point/u,
      (id) => jobs.getJob(id).then((job) => job.status === 'paused' || job.isPauseRequested),
    ],
    'Withdraw the pause': [/goes on without a pause/u, async (id) => !(await jobs.getJob(id)).isPauseRequested],
    Resume: [/keeps its finished steps/u, async (id) => (await jobs.getJob(id)).resumedAs !== null],
    Restart: [
      /was restarted\./u,
      async (id) => {
        await until('its second start', () => charged.filter((name) => name === id).length === 2);
        return true;
      },
    ],
    Cancel: [/is cancelled/u, async (id) => (await jobs.getJob(id)).status === 'cancelled'],
    'Send a value': [
      /has received the value/u,
      async (id) => (await app.asyncResult(id).get({ timeout: 60 })) === true,
    ],
    'Run now': [/is now (?:due in|at the front of) queue/u, async (id) => (await waiting(id))?.canStart !== true],
    Reschedule: [/is now scheduled for/u, async (id) => (await waiting(id))?.eta?.getFullYear() === 2099],
    'Resume the queue': [
      /is resumed/u,
      async (id) => !(await app.control.listQueues({ timeout: 0 })).some((q) => q.name === id && q.pausedSince),
    ],
    Revoke: [/1 task revoked/u, async (id) => (await waiting(id))?.isRevoked !== false],
    'Run again': [/1 task sent again/u, async (id) => (await app.asyncResult(id).get({ timeout: 60 })) === id],
    'Send a task': [/^Sent /u, async (id) => !page.url().endsWith(id)],
  };

  async function click(button: Locator, label: string): Promise<void> {
    if ((await button.getAttribute('role')) === 'menuitem') await button.locator('xpath=../../button').click();
    await button.click();
    if (['Pause', 'Withdraw the pause', 'Resume', 'Resume the queue'].includes(label)) return;
    const dialog = page.getByRole('dialog');
    await dialog.waitFor();
    if (label === 'Send a value') await dialog.getByLabel('true', { exact: true }).check();
    if (label === 'Reschedule') await dialog.locator('input').fill('2099-06-01T12:00');
    if (label === 'Send a task') await dialog.locator('[name=args]').fill('["new"]');
    await dialog.locator('[type=submit]:enabled[aria-disabled=false]').click();
  }

  /** For each page, the address of an id, and the part that has its buttons once it is loaded. */
  const PAGES = {
    jobs: (id: string) => ['jobs', page.locator(`tr:has(.name [href='#/jobs/${id}'])`)] as const,
    job: (id: string) => [`jobs/${id}`, page.locator('.page-head:has(.state)')] as const,
    task: (id: string) => [`tasks/${id}`, page.locator('main:not(:has(.loading)) .page-head:has(.state)')] as const,
    tasks: (id: string) => [`selection?ids=["${id}"]`, operator.row('Tasks', id)] as const,
    waiting: (id: string) => [`waiting?search=${id}`, operator.row('Waiting tasks', id)] as const,
  };

  type Offers = Partial<Record<keyof typeof PAGES, string[]>>;
  type Case = readonly [state: string, make: (id: string) => Promise<unknown>, offers: Offers];
  const ofJob = (own: string[], remedies: string[] = []): Offers => ({
    jobs: own,
    job: own,
    task: [...remedies, ...own],
  });
  const MOVES = ['Run now', 'Reschedule'];

  const CASES: Case[] = [
    [
      'a pending job',
      (id) => jobs.createJob('order', { jobId: id, args: [id], queue: 'nowhere' }),
      ofJob(['Pause', 'Cancel']),
    ],
    [
      'a scheduled job',
      async (id) => {
        await jobs.createJob('order', { jobId: id, args: [id], countdown: DAY });
        await until(
          'its parking',
          async () => (await waiting(id))?.state === 'scheduled' && !(await waiting(id))?.isInWorker,
        );
      },
      ofJob(['Pause', 'Cancel'], MOVES),
    ],
    ['a running job', running, ofJob(['Pause', 'Cancel'])],
    [
      'a job that is asked to pause',
      (id) => running(id).then(() => jobs.pauseJob(id)),
      ofJob(['Withdraw the pause', 'Cancel']),
    ],
    [
      'a job that waits for a value',
      (id) => jobs.createJob('refund', { jobId: id }).then(() => untilJob(id, (job) => job.waiting != null)),
      ofJob(['Send a value', 'Pause', 'Cancel']),
    ],
    [
      'a paused job',
      async (id) => {
        await running(id);
        await jobs.pauseJob(id);
        gate(id).resolve();
        await untilJob(id, ({ state }) => state === 'PAUSED');
      },
      ofJob(['Resume', 'Restart', 'Cancel']),
    ],
    [
      'a failed job',
      (id) => ended(id, 'failed').then(() => untilState(id, 'FAILURE')),
      { ...ofJob(['Resume', 'Restart']), tasks: [] },
    ],
    [
      'a failed job whose steps have expired',
      (id) => ended(id, 'failed').then(() => expireSteps(id)),
      ofJob(['Restart']),
    ],
    ['a failed job that was resumed', (id) => ended(id, 'failed').then(() => jobs.resumeJob(id)), ofJob([])],
    ['a failed job whose restart runs', (id) => ended(id, 'failed').then(() => jobs.restartJob(id)), ofJob([])],
    ['a completed job', (id) => ended(id, 'completed'), ofJob(['Restart'])],
    ['a cancelled job', (id) => running(id).then(() => jobs.cancelJob(id)), ofJob(['Restart'])],
    [
      'a queued task',
      (id) => app.sendTask('work', { args: [id], taskId: id, queue: 'nowhere' }),
      { task: ['Revoke'], waiting: ['Revoke'] },
    ],
    [
      'a task in a paused queue',
      (id) => app.control.pauseQueue(id).then(() => app.sendTask('work', { args: [id], taskId: id, queue: id })),
      { task: ['Resume the queue', 'Revoke'] },
    ],
    [
      'a scheduled task in a paused queue',
      async (id) => {
        await app.control.pauseQueue('closed');
        await app.sendTask('work', { args: [id], taskId: id, queue: 'closed', countdown: DAY });
      },
      { task: [...MOVES, 'Revoke'], waiting: [...MOVES, 'Revoke'] },
    ],
    [
      'a running task',
      (id) => app.sendTask('hold', { args: [id], taskId: id }).then(() => untilState(id, 'STARTED')),
      { task: ['Revoke'], tasks: ['Revoke'] },
    ],
    ['a failed task', (id) => failedTask('work', id), { task: ['Run again', 'Send a task'], tasks: ['Run again'] }],
    [
      'a task that has succeeded',
      (id) => app.sendTask('work', { args: [id], taskId: id }).then(() => untilState(id, 'SUCCESS')),
      { task: [], tasks: [] },
    ],
    [
      'a task that a Python worker keeps until its ETA',
      (id) =>
        app
          .sendTask('tasks.add', { args: [1, 2], taskId: id, queue: 'legacy', countdown: DAY })
          .then(() => untilState(id, 'RECEIVED')),
      { task: ['Revoke'], tasks: ['Revoke'], waiting: ['Revoke'] },
    ],
    [
      'a task that has failed on a Python worker, which keeps no arguments',
      (id) =>
        app
          .sendTask('tasks.add', { args: [1, 'a'], taskId: id, queue: 'legacy' })
          .then(() => untilState(id, 'FAILURE')),
      { task: ['Send a task'], tasks: [] },
    ],
  ];

  async function expireSteps(id: string): Promise<void> {
    const { store } = await jobs.parts();
    await until('the end of the run', async () => (await store.readOne(id)).record?.hasEnded === true);
    await store.forgetProgress(id);
  }

  let made = 0;

  test.each(CASES)('each page of %s offers what works', async (_state, make, offers) => {
    for (const [name, labels] of Object.entries(offers) as [keyof Offers, string[]][]) {
      for (const label of labels.length === 0 ? [undefined] : labels) {
        const id = `id-${(made += 1)}-x`;
        await make(id);
        const [address, part] = PAGES[name](id);
        await open(address);
        await part.waitFor();
        const buttons = part.locator('button:not([aria-haspopup])');
        await until('the buttons', async () => (await buttons.count()) >= labels.length);
        expect({ [name]: await buttons.allTextContents() }).toEqual({ [name]: labels });
        if (label === undefined) continue;
        const [notice, isTrue] = BUTTONS[label] ?? [];
        await click(buttons.nth(labels.indexOf(label)), label);
        expect(await page.locator('.notice, dialog [role=alert]:not(:empty)').first().innerText()).toMatch(
          notice ?? '',
        );
        expect({ [label]: await isTrue?.(id), isGood: await page.locator('.notice.good').isVisible() }).toEqual({
          [label]: true,
          isGood: true,
        });
        await page.evaluate('document.querySelector(".notice button")?.click()');
      }
    }
  });

  test('a restart that starts nothing names the job that exists', async () => {
    await ended('twice', 'failed');
    await open('jobs/twice');
    let next = '';
    await operator.act('Restart', /^The job order twice was already restarted as job \w{8}, so no other/u, async () => {
      next = await jobs.restartJob('twice');
    });
    await operator.sees(`It was restarted as job ${next.slice(0, 8)}.`);
  });

  test('a job whose steps have expired says so', async () => {
    await ended('old', 'failed');
    await expireSteps('old');
    await open('jobs/old');
    await operator.sees('its checkpoint or steps have expired or were deleted. Restart it');
    expect(await page.getByText('has saved no steps').count()).toBe(0);
    await operator.inspect();
  });

  test('a selection is restarted once for each piece of work, and the list can hide what was dealt with', async () => {
    const options = { jobType: 'batch', args: ['both'] as const };
    declined.add('both');
    gate('both').resolve();
    await jobs.createJob('order', { ...options, jobId: 'both' });
    await untilStatus('both', 'failed');
    const next = await jobs.restartJob('both');
    await untilStatus(next, 'failed');
    const { store } = await jobs.parts();
    const meta = { ...(await store.readOne(next)).meta, created_at: new Date(Date.now() - 60_000).toISOString() };
    await store.redis.command('SET', store.keys.meta(next), JSON.stringify(meta), 'KEEPTTL');
    await ended('done', 'failed');
    await jobs.resumeJob('done');

    await open('jobs?status=failed');
    for (const id of ['both', next.slice(0, 8), 'done'])
      await page.getByLabel(`Select order ${id}`).dispatchEvent('click');
    const bar = page.locator('.bulk');
    expect(await bar.getByRole('button').allInnerTexts()).toEqual([
      'Resume: 1 job',
      'Restart: 2 jobs',
      'Clear selection',
    ]);
    await operator.inspect();
    await operator.act('Restart: 2 jobs', '1 job restarted.', yes);
    const [first, second] = await Promise.all(['both', next].map((id) => jobs.getJob(id)));
    await untilStatus(second?.restartedAs ?? '', 'failed');
    expect(await jobs.restartJob(first?.jobId ?? '')).toBe(second?.restartedAs);
    expect(charged.filter((name) => name === 'both')).toHaveLength(3);

    await open('jobs?status=failed');
    await page.getByLabel('Resumed or restarted').selectOption('no');
    await operator.row('Jobs', 'order done').waitFor({ state: 'detached' });
    await operator.row('Jobs', second?.restartedAs?.slice(0, 8) ?? '').waitFor();
    await operator.type('Task', 'missing');
    await operator.sees('Filtered by status failed, resumed or restarted no, task missing.');
  });

  test('a resumed job is one task of its chain, and no longer reads as paused', async () => {
    gate('list 0').resolve();
    const last = await chain(
      app.signature('rows', { args: ['list'] }).set({ taskId: 'list' }),
      app.signature('work').set({ immutable: true }),
    ).applyAsync();
    await until('its progress', async () => (await jobs.findJob('list'))?.progress?.current === 1);
    await open('jobs/list');
    await operator.button('Pause').focus();
    await page.keyboard.press('Enter');
    await operator.button('Withdraw the pause').and(page.locator(':focus')).waitFor();
    gate('list 1').resolve();
    await untilJob('list', ({ state }) => state === 'PAUSED');
    expect((await jobs.getJob('list')).progress?.message).toBe('Paused after 2 of 3');
    const next = await jobs.resumeJob('list');
    await untilState(next, 'STARTED');
    await open(`jobs/${next}`);
    await operator.sees(/^2 of 3$/u);

    await open('tasks');
    await operator.type('Search', last.id);
    await page.locator('.canvas').waitFor();
    expect(page.url()).toContain(`#/tasks/${last.id}`);
    expect(await page.locator('.canvas .status').allTextContents()).toEqual([
      'started · holds up the rest',
      'not sent yet',
    ]);
    await operator.inspect();
  });

  test.each([
    ['restarted', 'Send the rest of the workflow as new tasks once the new job has succeeded.'],
    ['cancelled', 'The workflow does not go on after that job, even if you restart it. Send the workflow again.'],
  ])('a chain behind a %s job says how to go on', async (id, advice) => {
    declined.add(id);
    const last = await chain(
      app.signature('order', { args: [id] }).set({ taskId: id }),
      app.signature('work'),
    ).applyAsync();
    await until('its start', () => charged.includes(id));
    if (id === 'cancelled') await jobs.cancelJob(id);
    gate(id).resolve();
    await until('the end of the chain', () => last.ready());
    if (id === 'restarted') await jobs.restartJob(id);
    expect((await app.why(last.id)).advice).toContain(advice.slice(0, -1));
    await open(`tasks/${last.id}`);
    await operator.sees(advice);
    await operator.inspect();
  });

  test('a discarded dead letter leaves the errors, and a second discard is no success', async () => {
    await failedTask('post', 'letter');
    await open('dead-letters');
    await operator.act('Discard: post', '1 message discarded.', yes);
    await open('errors?name=post');
    await operator.sees(/^No failure/u);
    await expect(app.history.rerun('letter')).rejects.toThrow('its dead letter was discarded');

    await failedTask('post', 'gone');
    await open('dead-letters');
    await operator.choose('Send again: post');
    await app.deadLetters.discard(['gone']);
    await page.locator('dialog [type=submit]').click();
    await operator.sees('0 messages sent again.', page.locator('.notice.bad'));
  });

  test('a discarded dead letter without events is not blamed on a task with the same error', async () => {
    declined.add('same');
    for (const taskId of ['quiet-1', 'quiet-2']) await app.sendTask('post quietly', { args: ['same'], taskId });
    await Promise.all([untilState('quiet-1', 'FAILURE'), untilState('quiet-2', 'FAILURE')]);
    await until('the discard', async () => (await api.app.deadLetters.discard(['quiet-1'])).length > 0);
    expect(await api.app.why('quiet-1')).not.toHaveProperty('blockedBy');
    await until('the other discard', async () => (await api.app.deadLetters.discard(['quiet-2'])).length > 0);
  });

  test('a failed job is not offered for a restart once its restart has completed', async () => {
    await ended('done since', 'failed');
    gate('done since').resolve();
    await untilStatus(await jobs.restartJob('done since'), 'completed');
    const [job, ports] = [await jobs.getJob('done since'), await jobs.parts()];
    // A restart within ten seconds only returns the last one.
    const clock = jest.spyOn(Date, 'now').mockReturnValue(Date.now() + 10_000);
    const checked = checkAction(ports, 'restart', job).finally(() => clock.mockRestore());
    await expect(checked).rejects.toThrow('that has done its work');
  });

  test('the page of a lost task offers what works', async () => {
    const options = {
      settings: { celeriac_lease_seconds: 2 },
      args: ['-E', '-Q', 'doomed'],
    };
    const doomed = await startWorker({ broker }, options);
    const ids = ['lost-again', 'lost-for-good'];
    for (const taskId of ids) await app.sendTask('tasks.gated', { args: [closedGate().path], taskId, queue: 'doomed' });
    await Promise.all(ids.map((id) => untilState(id, 'STARTED')));
    await doomed.kill();
    await Promise.all(ids.map((id) => untilState(id, 'LOST')));
    for (const [id, label, notice] of [
      ['lost-again', 'Run again', /1 task sent again/u],
      ['lost-for-good', 'Revoke', /revoked/u],
    ] as const) {
      const [address, part] = PAGES.task(id);
      await open(address);
      const buttons = part.locator('button:not([aria-haspopup])');
      await buttons.first().waitFor();
      expect(await buttons.allTextContents()).toEqual(['Run again', 'Send a task', 'Revoke']);
      await click(buttons.filter({ hasText: label }), label);
      await operator.sees(notice, page.locator('.notice.good'));
      await page.evaluate('document.querySelector(".notice button")?.click()');
    }
    expect([(await waiting('lost-again'))?.queue, await app.asyncResult('lost-for-good').state()]).toEqual([
      'doomed',
      'REVOKED',
    ]);
  });

  test('a queue shows the wait behind a task that is due tomorrow, and its purge warns of that task', async () => {
    const queue = 'notifications.customers.weekly';
    await app.sendTask('work', { args: ['tomorrow'], queue, countdown: DAY });
    await app.sendTask('work', { args: ['now'], queue });
    const oldest = async () =>
      (await app.control.listQueues({ timeout: 0 })).find(({ name }) => name === queue)?.oldest;
    await until('a wait', async () => ((await oldest())?.seconds ?? 0) > 0);
    await open(`waiting?queue=${queue}`);
    await operator.row('Waiting tasks', /tomorrow.*its time/su).waitFor();
    await open('queues');
    await operator.row('Queues', queue).waitFor();
    await operator.inspect();
    expect(
      await operator
        .table('Queues')
        .evaluate((table: Record<string, number>) => Number(table['scrollWidth']) - Number(table['clientWidth'])),
    ).toBe(0);
    await operator.act(`Purge: ${queue}`, '2 messages deleted', (dialog) =>
      operator.sees(`1 message in ${queue} is due later. A purge deletes such messages too, unless you pause`, dialog),
    );
  });

  test('two schedules of one task show their own runs, and an entry with a missing argument says so', async () => {
    const redbeat = autoClose(new RedBeat(app));
    declined.add('bad');
    for (const name of ['bad', 'good']) await redbeat.save({ name, task: 'work', args: [name], schedule: 61 });
    await redbeat.save({ name: 'short', task: 'work', schedule: DAY });
    for (const [name, state] of [
      ['bad', 'FAILURE'],
      ['good', 'SUCCESS'],
    ] as const) {
      const { body } = await api.ask(keyOf('root'), 'POST', `/schedules/${name}/run`);
      await untilState(String(body['task_id']), state);
    }
    await open('schedules');
    await operator.row('Schedules', /bad.*every 61 seconds.*failure/su).waitFor();
    await operator.row('Schedules', /good.*success/su).waitFor();
    expect(await operator.row('Schedules', 'short').locator('[data-title="Latest outcome"]').innerText()).toMatch(
      /^unknown/u,
    );
    await operator.choose('Run now: short');
    await page.locator('dialog [type=submit]').click();
    await operator.sees(/^the entry short cannot be sent: .*missing 1 required/u, page.getByRole('dialog'));
    await open('');
    await operator.condition('which the periodic task "bad" sends, did not succeed');
  });
});
