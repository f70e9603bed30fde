/** Sorting, paging and selecting in the console's lists, and its notes on what is not known, in a real browser. */
import { afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import type { Locator, Page } from 'playwright-core';
import { writeMeta } from '../../../src/beat/redbeat/record.ts';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { encodeChunk } from '../../../src/features/history/chunk.ts';
import { HistoryKeys } from '../../../src/features/history/keys.ts';
import { Roster } from '../../../src/features/history/roster.ts';
import { Celeriac, chord, PythonError, RedBeat } from '../../../src/index.ts';
import { hasChromium, Operator, yes } from '../../support/console.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { untilRecording } from '../../support/history.ts';
import { API_KEYS, startJobApi, type JobApi } from '../../support/job-api.ts';
import { startWorker } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const MINUTE_MS = 60_000;
const beatScheduler = 'redbeat.RedBeatScheduler';

(hasChromium ? describe : describe.skip)('the views of the console', () => {
  const redis = useRedis();
  let url: string;
  let app: Celeriac;
  let api: JobApi;
  let worker: ReturnType<typeof testWorker>;
  let operator: Operator;
  let page: Page;
  let release: () => void;
  let charges = 0;

  beforeAll(async () => {
    url = redis.freshDb();
    const events = { workerSendTaskEvents: true, taskSendSentEvent: true };
    app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, beatScheduler, ...events }));
    app.configure({ logger: keepingLogger() });
    const released = new Promise<void>((resolve) => (release = resolve));
    app.task('echo', (value: unknown) => value);
    app.task('fail', (type: string) => Promise.reject(new PythonError(type, ['no'])));
    const limits = { name: 'customers', concurrency: 2, by: 'customer' };
    app.task('render', { limits }, (customer: string) => released.then(() => customer));
    app.task('order', { bind: true, job: true }, (task) =>
      task.call('pack', app.signature('echo', { args: [1] }).set({ queue: 'packing' })),
    );
    app.task('pay', { bind: true, job: true }, async (task, order: number, password: string) => {
      await task.step('log in', () => `${order} ${password}`.length);
      for (let at = 0; at < 40; at += 1) await task.step(`charge ${at}`, () => (charges += 1));
      await task.step('notify', () =>
        task.step('mail', () => {
          if (task.request.headers['celeriac_resumes'] === undefined) throw new Error('the mail server is down');
        }),
      );
    });
    app.task('refunded', { bind: true, job: true }, async (task) => {
      try {
        await task.step('ship', () => {
          if (task.request.headers['celeriac_resumes'] === undefined) throw new Error('the carrier is down');
        });
      } catch (error) {
        await task.step('refund', () => null);
        throw error;
      }
    });
    await storePast();
    api = await startJobApi(url, { beatScheduler, celeriacManagerRateLimit: 0 });
    worker = testWorker(app, { nodename: 'main@h', concurrency: 30 });
    [operator] = await Promise.all([Operator.start(api.server.url), worker.start()]);
    ({ page } = operator);
    await untilRecording(app);
    await operator.open('selection');
    await operator.type('API key or token', API_KEYS.root.key);
    await operator.sees('Log out');
  });

  afterEach(() => expect(operator.troubles).toEqual([]));

  /** Stores what an earlier manager has recorded: a task, a gap of half an hour, and two lost processes of the worker. */
  async function storePast(): Promise<void> {
    const keys = new HistoryKeys(new BrokerKeys());
    const ago = (minutes: number): number => Date.now() - minutes * MINUTE_MS;
    const chunk = encodeChunk({
      changes: [['old', 'SUCCESS', ago(55), 'main@h', { name: 'old' }]],
      gaps: [{ fromMs: ago(45), toMs: ago(15), reason: 'disconnected' }],
    });
    await app.broker.command('XADD', keys.events, `${ago(55)}-0`, 'tasks', 1, 'batch', chunk);
    await app.broker.command('HSET', keys.recorder, 'bytes', chunk.length, 'tasks', 1);
    const lost = (id: string, pid: number, atMs: number, state: 'UNKNOWN' | 'SUCCESS') =>
      ({
        ...({ id, pid, name: 'main@h', status: 'lost', language: 'node', isSolo: false, active: 1 } as const),
        ...{
          fromMs: atMs - MINUTE_MS,
          startedMs: atMs - MINUTE_MS,
          lastSeenMs: atMs,
          leftByMs: atMs,
          heartbeatSeconds: 2,
        },
        tasks: [{ id: `${id}-task`, name: 'echo', wasRunning: true, atMs, state, worker: 'main@h', note: null }],
      }) as const;
    await new Roster(app.broker, keys).write([
      lost('unsettled', 1, ago(54), 'UNKNOWN'),
      lost('settled', 2, ago(50), 'SUCCESS'),
    ]);
  }

  const send = async (name: string, args: unknown[] = [], options = {}): Promise<string> =>
    (await app.sendTask(name, { args, ...options })).id;

  async function eventually(read: () => Promise<unknown>, expected: unknown): Promise<void> {
    let value: unknown;
    const isExpected = async () => JSON.stringify((value = await read())) === JSON.stringify(expected);
    await until('the expected value', isExpected).catch(() => undefined);
    expect(value).toEqual(expected);
  }

  /** Returns the first word of each cell of a column. */
  const column = async (table: string, title: string): Promise<string[]> =>
    (await operator.table(table).locator(`td[data-title="${title}"]`).allTextContents()).map(
      (text) => text.trim().split(/\s/u)[0] ?? '',
    );

  /** Clicks the heading of a column, and returns the column `shown`. */
  async function sortBy(table: string, title: string, shown = title): Promise<string[]> {
    const heading = operator.table(table).locator('th', { hasText: new RegExp(`^${title}$`, 'u') });
    const before = await heading.getAttribute('aria-sort');
    await heading.locator('button').dispatchEvent('click');
    await until('the new order', async () => (await heading.getAttribute('aria-sort')) !== before);
    return column(table, shown);
  }

  /** Selects the rows with these texts, and returns the bar with their actions. */
  async function select(table: string, ...texts: string[]): Promise<Locator> {
    for (const text of texts) await operator.row(table, text).first().locator('[type=checkbox]').dispatchEvent('click');
    return page.locator('.bulk');
  }

  const buttonIn = (bar: Locator, label: string): Locator => bar.locator(`button[aria-label="${label}"]`);

  test('before any task has run, the overview has no charts, and names the gap in the recording', async () => {
    await operator.open();
    await operator.sees('No finished task is recorded for this period.');
    expect(await page.getByText('Mean wait and run time').count()).toBe(0);
    await operator.open('tasks');
    await operator.sees(/^No events from .+:\d\d to .+:\d\d: the manager was disconnected from Redis\.$/u);
  });

  test('a chart shows a minute in a gap as unknown rather than 0, while the pointer is on it', async () => {
    await app.asyncResult(await send('echo', [1])).get({ timeout: 60 });
    await until('it to be counted', async () => (await app.history.counts(2)).some(({ succeeded }) => succeeded > 0));
    await operator.open();
    const plot = page.locator('.plot').first();
    await plot.locator('canvas').waitFor();
    for (const [share, value] of [
      [0.5, /: unknown$/u],
      [0.88, /: 0$/u],
    ] as const) {
      const { width = 0, height = 0 } = (await plot.locator('a').boundingBox()) ?? {};
      await plot.locator('a').hover({ position: { x: width * share, y: height / 2 } });
      await operator.sees(value, plot);
    }
    await operator.moveAway();
    await eventually(() => plot.locator('> p').textContent(), '');
  });

  test('errors sort by their count and their times, and "Show all" removes the filter of an error', async () => {
    for (const type of ['First', 'Often', 'Often', 'Often', 'Last', 'First']) {
      const id = await send('fail', [type]);
      await until('its failure', async () => (await app.asyncResult(id).state()) === 'FAILURE');
    }
    await until('the failures', async () => (await app.history.list({ state: 'FAILURE' })).total === 6);
    await operator.open('errors');
    const types = async (title: string) =>
      (await sortBy('Errors', title, 'Error')).map((text) => /\w+/u.exec(text)?.[0]);
    expect(await types('Tasks')).toEqual(['Often', 'First', 'Last']);
    expect(await types('Tasks')).toEqual(['Last', 'First', 'Often']);
    expect(await types('First seen')).toEqual(['Last', 'Often', 'First']);
    expect(await types('Last seen')).toEqual(['First', 'Last', 'Often']);
    await operator.follow(/^Often/u);
    await operator.sees('3 tasks in the history');
    await operator.button('Show all').click();
    await operator.sees('6 tasks in the history');
  });

  test('schedules sort by each column, and several can be disabled at once', async () => {
    const redbeat = autoClose(new RedBeat(app));
    const entries = [
      ['a', 'hold', 7200, 10],
      ['b', 'fail', 3600, 30],
      ['c', 'echo', 86_400, 20],
    ] as const;
    for (const [name, task, schedule, minutes] of entries) {
      await redbeat.save({ name: `entry-${name}`, task, schedule });
      const meta = writeMeta(Date.now() - minutes * MINUTE_MS, 1, 'UTC');
      await app.broker.command('HSET', `redbeat:entry-${name}`, 'meta', meta);
    }
    await operator.open('schedules');
    const order = async (title: string) =>
      (await sortBy('Schedules', title, 'Entry')).join('').replaceAll('entry-', '');
    const orders = { Task: 'cba', Entry: 'abc', 'Last sent': 'acb', 'Latest outcome': 'bca', 'Next run': 'cab' };
    for (const [title, expected] of Object.entries(orders))
      expect([title, await order(title)]).toEqual([title, expected]);
    // The second click on a row removes it from the selection.
    const bar = await select('Schedules', 'entry-a', 'entry-b', 'entry-c', 'entry-b');
    await operator.act(buttonIn(bar, 'Disable: 2 schedules'), '2 schedules disabled.', yes);
    await eventually(() => column('Schedules', 'State'), ['enabled', 'disabled', 'disabled']);
  });

  test('dead letters have pages, "Back" cancels a question, and a selection can be discarded', async () => {
    await app.broker.command('LPUSH', 'celery', ...Array.from({ length: 22 }, (_, at) => `broken ${at}`));
    const letters = async () => (await app.deadLetters.list()).length;
    await eventually(letters, 22);
    const rows = () => operator.row('Dead letters', 'broken').count();
    await operator.open('dead-letters');
    await operator.button('Older').click();
    await eventually(rows, 2);
    await operator.button('Latest').click();
    await eventually(rows, 20);
    const discard = buttonIn(await select('Dead letters', 'broken 21', 'broken 20'), 'Discard: 2 messages');
    await discard.click();
    await operator.button('Back').click();
    await page.getByRole('dialog').waitFor({ state: 'hidden' });
    expect(await letters()).toBe(22);
    await operator.act(discard, /^2 /u, yes);
    expect(await letters()).toBe(20);
  });

  test('waiting tasks have pages, and a selection of scheduled ones can be run now', async () => {
    const ids: string[] = [];
    for (let at = 0; at < 52; at += 1) ids.push(await send('echo', [`item ${at}`], { queue: 'long' }));
    const rows = () => operator.row('Waiting tasks', 'item').count();
    await operator.open('waiting?queue=long');
    await operator.button('Next page').click();
    await eventually(rows, 2);
    await operator.button('Previous page').click();
    await eventually(rows, 50);

    const parked = [await send('echo', ['one'], { countdown: 3600 }), await send('echo', ['two'], { countdown: 3600 })];
    const scheduled = async () => (await app.control.listWaiting({ state: 'scheduled' })).tasks;
    await until('both to be parked', async () => (await scheduled()).filter(({ canStart }) => canStart).length === 2);
    await operator.open('waiting?state=scheduled');
    await buttonIn(await select('Waiting tasks', 'one', 'two'), 'Run now: 2 tasks').click();
    await page.locator('dialog [type=submit]').click();
    await operator.sees('2 tasks released to run now.');
    await operator.follow('2 tasks', page.getByRole('status'));
    await eventually(() => column('Tasks', 'State'), ['success', 'success']);
    expect(await Promise.all(parked.map((id) => app.asyncResult(id).get({ timeout: 60 })))).toEqual(['one', 'two']);
  });

  test('a list of ids links those without events, and revokes only the selected tasks that have not ended', async () => {
    const open = await send('echo', ['unwanted'], { queue: 'short' });
    await until('its event', async () => (await app.history.get(open)) !== null);
    await operator.open(`selection?ids=${encodeURIComponent(JSON.stringify(['old', open, 'never-sent']))}`);
    expect(await page.getByLabel('Tasks without events').locator('a').getAttribute('href')).toBe('#/tasks/never-sent');
    await operator.act(buttonIn(await select('Tasks', 'old', 'unwanted'), 'Revoke: 1 task'), '1 task revoked.', yes);
    expect(await app.broker.command('ZRANGE', new BrokerKeys().revoked, 0, -1)).toEqual([open]);
  });

  test('queues sort by their counts and their longest wait, and several can be paused at once', async () => {
    await operator.open('queues');
    const order = (title: string) => sortBy('Queues', title, 'Queue');
    expect(await order('Queued')).toEqual(['long', 'short', 'celery']);
    expect(await order('Queue')).toEqual(['celery', 'long', 'short']);
    expect((await order('Dead letters'))[0]).toBe('celery');
    // An empty queue has no longest wait, and comes last in both directions.
    expect([(await order('Longest wait'))[2], (await order('Longest wait'))[2]]).toEqual(['celery', 'celery']);
    await operator.act(buttonIn(await select('Queues', 'celery', 'short'), 'Pause: 2 queues'), '2 queues paused.', yes);
    const paused = (await app.control.listQueues()).filter(({ pausedSince }) => pausedSince !== null);
    expect(paused.map(({ name }) => name)).toEqual(['celery', 'short']);
  });

  test('the page of a task in a paused queue can resume it, and reports a request that fails', async () => {
    await app.control.pauseQueue('celery');
    const id = await send('echo', ['at last']);
    await operator.open(`tasks/${id}`);
    await page.route(/\/resume$/u, (route) => route.abort(), { times: 1 });
    await operator.act('Resume the queue', 'The manager is not responding.');
    await operator.act('Resume the queue', 'Queue celery is resumed.');
    expect(await app.asyncResult(id).get({ timeout: 60 })).toBe('at last');
  });

  test('the notice of a task that is sent to a queue without a consumer has a warning', async () => {
    await operator.open('tasks');
    await operator.choose('Send a task');
    await page.getByLabel('Task name').fill('echo');
    await page.getByLabel('Queue;').fill('typo');
    await operator.sees('No responding worker consumes the queue typo.');
    await page.locator('dialog [type=submit]').click();
    expect(await page.locator('.notice p', { hasText: 'Sent' }).textContent()).toMatch(
      /^Sent echo as task \w{8}… Warning: it waits in queue typo, which no responding worker consumes\.$/u,
    );
  });

  test('an action on several jobs goes on after refusals, and lists the first three reasons', async () => {
    const ids = ['j1', 'j2', 'j3', 'j4', 'j5', 'j6', 'j7'];
    for (const jobId of ids) await api.manager.createJob('echo', { jobId, queue: 'jobs' });
    await operator.open('jobs');
    await buttonIn(await select('Jobs', ...ids), 'Cancel: 7 jobs').click();
    for (const id of ids.slice(1, -1)) await api.manager.cancelJob(id).then(() => api.manager.forgetJob(id));
    await page.locator('dialog [type=submit]').click();
    await operator.sees('2 jobs cancelled.');
    expect(await page.locator('.notice details p').allTextContents()).toEqual([
      ...['j6', 'j5', 'j4'].map((id) => expect.stringContaining(id)),
      'Further refusals: 2.',
    ]);
    expect(await api.manager.countJobs()).toMatchObject({ cancelled: 2, pending: 0 });
  });

  test("a job's step links to the task that it waits for", async () => {
    const id = await api.manager.createJob('order');
    await until('its step', async () => (await app.broker.command('LLEN', 'packing')) === 1);
    const [child] = (await app.control.listWaiting({ queue: 'packing' })).tasks;
    await operator.open(`jobs/${id}`);
    expect(await operator.row('Steps', 'pack').locator('a').getAttribute('href')).toBe(`#/tasks/${child?.id}`);
    await operator.sees('waiting', page.locator('.page-status'));
    await operator.row('Steps', 'pack').locator('.bar.waits').waitFor();
    await operator.open('jobs');
    await operator.sees('Waits for a task in step "pack"', operator.row('Jobs', 'order'));
    await api.manager.cancelJob(id);
  });

  test('the list of jobs loads the masked arguments of the visible rows, once and as text', async () => {
    const ids = Array.from({ length: 38 }, (_, at) => `refund-${at}`);
    for (const [at, jobId] of ids.entries()) {
      const kwargs = { password: 'hunter2', note: `<b>${'long '.repeat(50)}` };
      await api.manager.createJob('refund', { jobId, args: [4700 + at], kwargs, queue: 'refunds' });
    }
    const asked: string[] = [];
    const note = (request: { url(): string }): void => void asked.push(request.url());
    page.on('request', note);
    onCleanup(() => void page.off('request', note));
    const count = (part: string): number => asked.filter((each) => each.includes(part)).length;
    await operator.open('jobs?task_name=refund');
    await operator.sees('4737', operator.row('Jobs', 'refund-37'));
    expect(await operator.row('Jobs', 'refund-37').locator('code').innerText()).toMatch(
      /4737.* \{'password': '\*{8}', 'note': '<b>long [a-z ]+…$/u,
    );
    await until('two refreshes', () => count('jobs?') >= 3);
    expect([count('/refund-37/arguments'), count('/refund-0/arguments')]).toEqual([1, 0]);
    await operator.row('Jobs', 'refund-0').scrollIntoViewIfNeeded();
    await operator.sees('4700', operator.row('Jobs', 'refund-0'));
    for (const id of ids) await api.manager.cancelJob(id);
  });

  test("a failed job's page shows its failed step without scrolling, and resumes it", async () => {
    const id = await api.manager.createJob('pay', { args: [7], kwargs: { password: 'hunter2' } });
    await until('the failure', async () => (await app.history.get(id))?.state === 'FAILURE');
    await operator.open(`tasks/${id}`);
    await operator.button('Resume').waitFor();
    await operator.follow('Open the job');
    await operator.sees("{'password': '********'}");
    await operator.sees('It failed in step "mail".');
    const box = await operator.row('Steps', /^mail/u).boundingBox();
    expect((box?.y ?? Infinity) + (box?.height ?? 0)).toBeLessThan(page.viewportSize()?.height ?? 0);
    expect(await page.locator('.card h2').allInnerTexts()).toEqual(['Steps', 'Details', 'Traceback']);
    expect(await operator.row('Steps', /^mail/u).locator('.nested').count()).toBe(1);
    await operator.inspect();
    await operator.button('Show all').click();
    await eventually(() => operator.table('Steps').locator('tbody tr').count(), 43);
    await operator.choose('Restart');
    await operator.sees('repeats its finished steps. To keep the finished work, resume it instead.');
    await page.keyboard.press('Escape');
    await operator.act('Resume', 'keeps its finished steps');
    await operator.sees('completed', page.locator('.page-status'));
    expect(charges).toBe(40);
  });

  test('resuming a job asks before it repeats a step whose failure was handled', async () => {
    const id = await api.manager.createJob('refunded');
    await until('the failure', async () => (await api.manager.getJob(id)).status === 'failed');
    await operator.open(`jobs/${id}`);
    await operator.act('Resume', 'keeps its finished steps', async (dialog) => {
      await operator.sees('Step "refund" started after step "ship" had failed.', dialog);
      expect((await api.manager.getJob(id)).resumedAs).toBeNull();
    });
    await operator.sees('completed', page.locator('.page-status'));
  });

  test('a worker that is back comes first while the fate of a task is unknown, and an unknown worker has no report', async () => {
    await operator.open('workers');
    const links = operator.table('Workers that left').locator('[data-title=Worker] a');
    await links.first().waitFor();
    expect(await Promise.all((await links.all()).map((link) => link.getAttribute('href')))).toEqual([
      '#/workers/unsettled',
      '#/workers/settled',
    ]);
    await operator.open('workers/other@h');
    await operator.sees('There is no report of this worker.');
  });

  test('"Copy" puts the example of a setting on the clipboard, or says that the browser has refused', async () => {
    await operator.open('settings/task_send_sent_event');
    await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
    await operator.button(/^Copy/u).click();
    await operator.sees('Copied');
    expect(await page.evaluate('navigator.clipboard.readText()')).toBe(await page.locator('pre').first().textContent());
    await page.evaluate('void (navigator.clipboard.writeText = () => Promise.reject(new Error("refused")))');
    await operator.button(/^Copy/u).click();
    await operator.sees('The browser did not allow copying');
  });

  describe('with many running tasks', () => {
    const revoked = () => app.broker.command('ZRANGE', new BrokerKeys().revoked, 0, -1) as Promise<string[]>;
    const KEYS = 'Keys of customers';
    let held: string;

    beforeAll(async () => {
      const fixture = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'console.mjs');
      await startWorker({ broker: url }, { app: fixture, args: ['-E', '-n', 'extra@h', '-Q', 'extra'] });
      onCleanup(release);
      const singles = Array.from({ length: 19 }, (_, at) => `single-${at}`);
      for (const customer of [...singles, 'pair', 'pair', 'crowd', 'crowd', 'crowd']) await send('render', [customer]);
      held = await send('thumbnails.make', [3600], { queue: 'extra' });
      await until('all to start', async () => (await app.history.list({ state: 'STARTED' })).total === 24);
    });

    test("a limit's keys sort and show more, and a reset undoes a change of the limit", async () => {
      await operator.open('queues');
      expect((await sortBy(KEYS, 'Running')).slice(0, 3)).toEqual(['2', '2', '1']);
      expect((await sortBy(KEYS, 'Waiting', 'Key'))[0]).toBe('crowd');
      await operator.sees('20 of 21');
      await operator.button('Show more').click();
      await eventually(async () => (await column(KEYS, 'Key')).length, 21);
      await operator.act('Change: customers', /^Changed/u, (dialog) => dialog.getByLabel('Tasks at once').fill('1'));
      await operator.sees('1 at once');
      await operator.act('Reset: customers', 'Changed limit customers: as the code says.', yes);
      await operator.sees('2 at once');
    });

    test('the tasks that have selected permits can be revoked', async () => {
      await operator.open('permits/customers?key=pair');
      await operator.table('Permits').getByLabel('Select all').dispatchEvent('click');
      const before = await revoked();
      await operator.act(buttonIn(page.locator('.bulk'), 'Revoke: 2 tasks'), '2 tasks revoked.', yes);
      const added = (await revoked()).filter((id) => !before.includes(id));
      const pair = (await app.history.list({ search: 'pair' })).tasks.map(({ id }) => id);
      expect(added.sort()).toEqual(pair.sort());
    });

    test('running tasks sort, which clears the selection of a list with more pages, and can be revoked', async () => {
      await operator.open('running');
      const bar = await select('Running tasks', 'render');
      await bar.waitFor();
      expect(new Set(await sortBy('Running tasks', 'Task'))).toEqual(new Set(['render']));
      expect(await bar.count()).toBe(0);
      expect((await sortBy('Running tasks', 'Worker')).slice(0, 2)).toEqual(['extra@h', 'main@h']);
      await operator.act(
        buttonIn(await select('Running tasks', 'thumbnails.make'), 'Revoke: 1 task'),
        '1 task revoked.',
        yes,
      );
      expect(await revoked()).toContain(held);
    });

    test('workers sort by name and by their figures, and several can be shut down at once', async () => {
      await operator.open('workers');
      const order = (title: string) => sortBy('Workers', title, 'Worker');
      for (const title of ['Running', 'Accepted', 'Uptime'])
        expect([title, await order(title), await order(title)]).toEqual([
          title,
          ['main@h', 'extra@h'],
          ['extra@h', 'main@h'],
        ]);
      expect([await order('Worker'), await order('Worker')]).toEqual([
        ['extra@h', 'main@h'],
        ['main@h', 'extra@h'],
      ]);
      const shutDown = buttonIn(await select('Workers', 'main@h', 'extra@h'), 'Shut down: 2 workers');
      await operator.act(shutDown, '2 workers told to shut down.', (dialog) =>
        operator.sees('No other worker consumes', dialog),
      );
      await until('the worker to stop', () => worker.isStopping);
    });
  });

  /** The worker that was told to shut down closes `app` at any moment. */
  const newClient = () => autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));

  /** Sends a chord without events, so that only its message names a part. */
  async function sendChord(size: number, queue: string): Promise<void> {
    const client = newClient();
    const part = () => client.signature('echo').set({ queue });
    await chord(Array.from({ length: size }, part), client.signature('sum')).applyAsync();
  }

  const firstIn = async (queue: string) => (await newClient().control.listWaiting({ queue })).tasks[0]?.id;

  test("a chord's graph has one box for the parts that cannot be identified, with an arrow to the body", async () => {
    await sendChord(3, 'parts');
    await newClient().broker.command('LTRIM', 'parts', 0, 0);
    await operator.open(`tasks/${await firstIn('parts')}`);
    await operator.sees('2 more parts', page.locator('.canvas'));
    expect([await page.locator('.canvas rect').count(), await page.locator('.canvas polyline').count()]).toEqual([
      3, 2,
    ]);
  });

  test('a chord that is too large to draw links the drawn tasks, and the blocking ones that are not listed', async () => {
    await sendChord(501, 'many');
    await operator.open(`tasks/${await firstIn('many')}`);
    await operator.sees('Only 500 tasks are drawn');
    const linked = async (text: string): Promise<number> => {
      const href = await page
        .locator('a', { hasText: new RegExp(`^${text}$`, 'u') })
        .first()
        .getAttribute('href');
      return new Set(JSON.parse(new URLSearchParams(href?.split('?')[1]).get('ids') ?? '') as string[]).size;
    };
    expect([await linked('500 tasks'), await linked('489 more')]).toEqual([500, 489]);
  });
});
