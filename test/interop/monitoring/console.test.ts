/**
 * The console in a real browser, with a celeriac worker and a Python worker: every view passes the accessibility checker, and
 * every action does what it says. It is mounted under a prefix of another Express app. `npm run screenshots` runs this file
 * and saves the pictures. Without a Chromium on the PATH the tests count as skipped.
 */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import axe from 'axe-core';
import express from 'express';
import { once } from 'node:events';
import type { Server } from 'node:http';
import { join } from 'node:path';
import { chromium, type Browser, type Locator, type Page } from 'playwright-core';
import { mountManager, type MountedManager } from '../../../src/express/index.ts';
import { Celeriac, chord, crontab, JobManager, RedBeat } from '../../../src/index.ts';
import { API_KEYS } from '../../support/job-api.ts';
import { killLeftovers, startPythonWorker, startWorker, type RunningWorker } from '../../support/processes.ts';
import { Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { freePort, testRedis, type TestRedis } from '../../support/redis.ts';
import { script } from '../../support/scripts.ts';
import { until } from '../../support/until.ts';

const { which } = await script('bootstrap/run');
const executablePath = which('chromium', 'chromium-browser', 'google-chrome');
const SCREENSHOTS = process.env['CELERIAC_TEST_SCREENSHOTS'];
const HOSTILE = '<img src=x onerror=alert(1)>';

(executablePath === undefined ? describe.skip : describe)('the console', () => {
  let redis: TestRedis;
  let proxy: Proxy;
  let app: Celeriac;
  let managerApp: Celeriac;
  let mounted: MountedManager;
  let server: Server;
  let port: number;
  let python: RunningWorker;
  let browser: Browser;
  let page: Page;
  let redbeat: RedBeat;
  let jobs: JobManager;
  const ids = { charge: '', python: '', body: '', job: '', hostile: '', retried: '' };
  const troubles: string[] = [];
  const home = (): string => `http://127.0.0.1:${port}/ops/celeriac`;

  async function listen(): Promise<void> {
    server = express().use('/ops/celeriac', mounted.handler).listen(port, '127.0.0.1');
    await once(server, 'listening');
  }

  async function stopListening(): Promise<void> {
    server.close();
    server.closeAllConnections();
    await once(server, 'close');
  }

  beforeAll(async () => {
    redis = await testRedis();
    const broker = redis.freshDb();
    proxy = await Proxy.start(broker);
    const beatScheduler = 'redbeat.RedBeatScheduler';
    app = new Celeriac('client', { brokerUrl: broker, resultBackend: broker, taskSendSentEvent: true, beatScheduler });
    managerApp = new Celeriac('manager', {
      brokerUrl: proxy.url,
      resultBackend: proxy.url,
      celeriacManagerApiKeys: API_KEYS,
      beatScheduler,
    });
    managerApp.configure({ logger: keepingLogger([]) });
    [jobs, redbeat, port] = [new JobManager(app), new RedBeat(app), await freePort()];
    mounted = await mountManager(managerApp);
    const fixture = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'console.mjs');
    [python, browser] = await Promise.all([
      startPythonWorker(
        { broker },
        {
          settings: { result_extended: true },
          args: ['-P', 'threads', '-c', '4', '-E', '-Q', 'legacy,spare', '-n', 'python@shop-2'],
        },
      ),
      chromium.launch({
        executablePath: executablePath ?? '',
        args: ['--disable-background-networking', '--disable-component-update'],
      }),
      startWorker({ broker }, { app: fixture, args: ['-E', '-n', 'celeriac@shop-1'] }),
      listen(),
    ]);
    await fill();
    page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
    page.setDefaultTimeout(60_000);
    page.on('pageerror', ({ message }) => troubles.push(message));
    page.on('dialog', (dialog) => troubles.push(`a script has run: ${dialog.message()}`));
    page.on('console', (message) => /Content Security|Trusted/u.test(message.text()) && troubles.push(message.text()));
    page.on(
      'request',
      (request) => request.url().startsWith(home()) || troubles.push(`a request left: ${request.url()}`),
    );
  });

  afterAll(async () => {
    await browser.close();
    await Promise.all([stopListening(), mounted.close(), killLeftovers()]);
    await Promise.all([jobs.close(), redbeat.close(), app.close(), managerApp.close()]);
    await proxy.close();
    await redis.stop();
  });

  async function fill(): Promise<void> {
    const send = async (name: string, args: unknown[], more = {}): Promise<string> =>
      (await app.sendTask(name, { args, ...more })).id;
    const part = (region: string, more = {}) => app.signature('reports.part', { args: [region] }).set(more);
    await redbeat.save({
      name: 'morning-digest',
      task: 'mails.send',
      schedule: crontab({ hour: 6, minute: 30 }),
      args: ['digest@example.com'],
    });
    await redbeat.save({ name: 'stock', task: 'stock.sync', schedule: 900 });
    ids.job = await jobs.createJob('catalog.import', { args: [3000], userId: 'alice' });
    await jobs.createJob('catalog.import', { args: [3], userId: 'bob' });
    for (const customer of ['acme', 'acme', 'acme', 'globex']) await send('exports.render', [customer]);
    for (let at = 0; at < 12; at += 1) await send('archive.pack', [at], { queue: 'archive' });
    for (const name of ['orders.refund', 'orders.cancel'])
      await app.broker.command('LPUSH', 'celery', `{"task": "${name}", "order": 1041`);
    ids.hostile = await send(HOSTILE, ['</code><script>alert(2)</script>']);
    for (const order of [1041, 1042, 1043])
      ids.charge = await send('orders.charge', [order], { kwargs: { api_token: 'hunter2' } });
    ids.python = await send('tasks.add', [1, 'a'], { queue: 'legacy' });
    ids.retried = await send('stock.sync', []);
    ids.body = (
      await chord(
        [part('north'), part('south'), part('west', { countdown: 3600 })],
        app.signature('reports.join'),
      ).applyAsync()
    ).id;
    // The charts of the screenshots need some minutes.
    const end =
      Date.now() + (SCREENSHOTS === undefined ? 0 : Number(process.env['CELERIAC_TEST_MINUTES'] ?? 0) * 60_000);
    do {
      const batch = Array.from({ length: 8 + Math.round(6 * Math.sin(Date.now() / 50_000)) }, (_, at) =>
        app.sendTask('mails.send', { args: [`user${at}@example.com`], countdown: end > Date.now() ? 1 : 0 }),
      );
      for (const sent of await Promise.all([...batch, app.sendTask('tasks.add', { args: [2, 3], queue: 'legacy' })]))
        await sent.get({ timeout: 60 });
    } while (Date.now() < end);
    await until('the failures to be recorded', async () => (await app.history.list({ state: 'FAILURE' })).total === 6);
  }

  async function logIn(key: string): Promise<void> {
    await page.getByLabel('API key or token').fill(key);
    await page.keyboard.press('Enter');
  }

  const open = (fragment: string): Promise<unknown> => page.goto(`${home()}/#/${fragment}`);
  const sees = (text: string | RegExp): Promise<void> =>
    page.getByText(text).filter({ visible: true }).first().waitFor();
  const button = (name: string | RegExp): Locator => page.getByRole('button', { name }).first();
  const result = (id: string): Promise<unknown> => app.asyncResult(id).get({ timeout: 60 });

  /** Clicks a button, answers its question if it has one, and waits for the notice. */
  async function act(
    name: string | RegExp,
    notice: string | RegExp,
    answer?: (dialog: Locator) => Promise<unknown>,
  ): Promise<void> {
    await button(name).click();
    if (answer !== undefined) {
      const dialog = page.getByRole('dialog');
      await answer(dialog);
      await dialog.locator('[type=submit]').click();
    }
    await page.getByRole('status').getByText(notice).waitFor();
    await button('Close').click();
  }
  const yes = (): Promise<void> => Promise.resolve();

  async function findings(): Promise<string[]> {
    if (!(await page.evaluate('"axe" in window'))) await page.evaluate(axe.source);
    const { violations } = await page.evaluate<axe.AxeResults>(
      'axe.run({ preload: false, resultTypes: ["violations"] })',
    );
    return violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${id}: ${html}`));
  }

  test('asks for a key, and refuses a wrong one', async () => {
    await page.goto(home());
    await logIn('a key that is not known');
    await sees('Refused: the API key is not known');
    expect(await findings()).toEqual([]);
    await logIn(API_KEYS.root.key);
    await sees('root · admin');
  });

  test.each<[string, () => string, string[]]>([
    ['overview', () => '?minutes=15', ['Tasks per minute', 'archive', 'python@shop-2']],
    ['tasks', () => 'tasks', ['mails.send']],
    ['failures', () => 'tasks?state=failure', ["CardDeclined('order #: the card has expired')", 'TypeError']],
    ['task', () => `tasks/${ids.retried}`, ['Traceback', 'retry', 'the warehouse does not answer']],
    ['canvas', () => `tasks/${ids.body}`, ['holds up the rest']],
    ['jobs', () => 'jobs', ['of 3000', 'bob']],
    ['job', () => `jobs/${ids.job}`, ['imports 3000 rows', 'of 3000']],
    ['queues', () => 'queues', ['archive', 'Limit renderer', 'globex']],
    ['dead-letters', () => 'dead-letters', ['orders.refund']],
    ['schedules', () => 'schedules', ['morning-digest']],
    ['workers', () => 'workers', ['python@shop-2', 'exports.render']],
  ])('the view %s is accessible, light and dark, and fits a phone', async (name, fragment, texts) => {
    await open(fragment());
    for (const text of texts) await sees(text);
    await until('all parts to be loaded', async () => (await page.locator('.loading').count()) === 0);
    for (const [look, colorScheme, width] of [
      ['phone', 'dark', 390],
      ['light', 'light', 1280],
    ] as const) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize({ width, height: 800 });
      expect(await findings()).toEqual([]);
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(width);
      if (SCREENSHOTS !== undefined) await page.screenshot({ path: join(SCREENSHOTS, `${name}-${look}.png`) });
    }
  });

  test('names, arguments and errors stay text, and secrets are hidden', async () => {
    await open(`tasks/${ids.hostile}`);
    await page.getByRole('heading', { name: HOSTILE }).waitFor();
    await sees('<script>alert(2)</script>');
    expect(await page.locator('main img, main script').count()).toBe(0);
    await open(`tasks/${ids.charge}`);
    await sees("{'api_token': '********'}");
    await open('tasks');
    await page.getByLabel('Search').fill('hunter2');
    await page.keyboard.press('Enter');
    await sees('No task matches');
    expect(page.url()).toBe(`${home()}/#/tasks?search=hunter2`);
  });

  test('runs failed tasks of both languages again, one or all that match', async () => {
    await open(`tasks/${ids.charge}`);
    await act('Run again', '1 task sent again.', async (dialog) => {
      expect(await findings()).toEqual([]);
      await dialog.getByLabel('Keyword arguments').fill('{"card": "valid"}');
    });
    expect(await result(ids.charge)).toEqual([1043, 'hunter2']);
    await open(`tasks/${ids.python}`);
    await act('Run again', 'no chain, chord or callbacks', (dialog) =>
      dialog.getByLabel('positional').fill('[9007199254740993, 2]'),
    );
    await until('its success', async () => (await app.asyncResult(ids.python).state()) === 'SUCCESS');
    expect(await result(ids.python)).toBe(9_007_199_254_740_995n);
    await open('tasks?state=FAILURE');
    await page.getByRole('link', { name: /CardDeclined/u }).click();
    await act('Run all again: 2 tasks', '2 tasks sent again.', yes);
  });

  test('changes a limit, and revokes one task or all that match', async () => {
    await open('queues');
    await act('Change: renderer', 'concurrency 2', (dialog) => dialog.getByRole('textbox').fill('2'));
    const rendering = async (state: string): Promise<number> =>
      (await app.history.list({ name: 'exports.render', state })).total;
    await until('one more to start', async () => (await rendering('STARTED')) === 3);
    await open('tasks?name=exports.render&state=RECEIVED');
    await act(/^Revoke: exports/u, '1 task revoked.', yes);
    await until('its revoke', async () => (await rendering('REVOKED')) === 1);
    await open('tasks?name=exports.render&state=STARTED');
    await act('Revoke all: 3 tasks', '3 tasks revoked.', (dialog) => dialog.getByRole('checkbox').check());
    await until('their end', async () => (await rendering('REVOKED')) === 4);
  });

  test('pauses, resumes, cancels and restarts a job', async () => {
    await open(`jobs/${ids.job}`);
    await act('Pause', 'next pause point');
    await act('Resume', 'resumes from its checkpoint');
    const resumed = (await jobs.getJob(ids.job)).resumedAs ?? '';
    expect(page.url()).toContain(resumed);
    await act('Cancel', 'is cancelled', yes);
    expect((await jobs.getJob(resumed)).status).toBe('cancelled');
    await act('Restart', 'was restarted', yes);
    expect(page.url()).toContain((await jobs.getJob(resumed)).restartedAs);
  });

  test('pauses, resumes and purges a queue; Escape takes a question back', async () => {
    await open('queues');
    await act('Pause: celery', 'Queue celery is paused.');
    const sent = await app.sendTask('mails.send', { args: ['late@example.com'] });
    expect((await app.why(sent.id)).waitsFor).toEqual({ kind: 'queue-resume' });
    await act('Resume: celery', 'Queue celery is resumed.');
    expect(await result(sent.id)).toBe('sent to late@example.com');
    await button('Purge: archive').click();
    await page.keyboard.press('Escape');
    await act('Purge: archive', '12 messages deleted from archive.', yes);
    expect(await app.broker.command('LLEN', 'archive')).toBe(0);
  });

  test('discards a dead letter, and sends another again', async () => {
    await open('dead-letters');
    const [latest, other] = await app.deadLetters.list();
    await act(`Discard: message ${latest?.id}`, '1 message discarded.', yes);
    await act(`Send again: message ${other?.id}`, '1 message sent again.', yes);
    await until('it to come back', async () => (await app.deadLetters.list()).length === 1);
    expect((await app.deadLetters.list())[0]?.id).not.toBe(other?.id);
  });

  test('runs a periodic task now, and disables and enables it', async () => {
    await open('schedules');
    await act('Run now: morning-digest', 'Sent morning-digest', yes);
    await until('its run', async () => (await app.history.list({ search: 'sent to digest@' })).total === 1);
    await act('Disable: morning-digest', 'is disabled.');
    expect((await redbeat.load('morning-digest'))?.enabled).toBe(false);
    await act('Enable: morning-digest', 'is enabled.');
    expect((await redbeat.load('morning-digest'))?.enabled).toBe(true);
  });

  test("cancels a Python worker's queue, and shuts that worker down", async () => {
    await open('workers');
    await act('Cancel a queue: python@shop-2', 'no longer consumes spare', (dialog) =>
      dialog.getByRole('combobox').selectOption('spare'),
    );
    await page.getByText('legacy', { exact: true }).waitFor();
    await act('Shut down: python@shop-2', 'was told to shut down', yes);
    expect(await python.ended).toBe(0);
  });

  test('says when the manager or Redis is away, and recovers', async () => {
    await open('tasks');
    await stopListening();
    await sees('The manager is not responding. This page keeps retrying');
    await listen();
    await page.getByText('keeps retrying').waitFor({ state: 'hidden' });
    proxy.refuse(true);
    proxy.cutAll();
    await sees('The manager cannot reach Redis');
    proxy.refuse(false);
    await page.getByText('keeps retrying').waitFor({ state: 'hidden' });
    await until('the gap to be noted', async () => (await app.history.coverage()).gaps.length > 0);
  });

  test('a viewer has no actions, and a user sees only their own jobs', async () => {
    await button('Log out').click();
    await logIn(API_KEYS.vera.key);
    await open('queues');
    await sees('Dead letters');
    await page.getByRole('cell', { name: 'celery', exact: true }).waitFor();
    expect(await page.locator('main button').count()).toBe(0);
    await button('Log out').click();
    await logIn(API_KEYS.bob.key);
    await page.getByRole('cell', { name: 'bob' }).waitFor();
    expect(await page.getByRole('navigation').innerText()).toBe('Jobs');
    expect(await page.getByText('alice').count()).toBe(0);
  });

  test('no script has failed or was injected, no request has left, and the page is small', async () => {
    expect(troubles).toEqual([]);
    const files = await Promise.all(
      ['/', '/console/main.js', '/console/style.css'].map((file) => fetch(home() + file)),
    );
    expect(files.reduce((sum, { headers }) => sum + Number(headers.get('content-length')), 0)).toBeLessThan(250_000);
    expect(files[0]?.headers.get('content-security-policy')).toMatch(/^default-src 'none'; script-src 'self';/u);
  });
});

test('open access is refused in a server of your own', async () => {
  await expect(mountManager(new Celeriac('open', { celeriacManagerOpenAccess: true }))).rejects.toThrow(
    'open_access is not allowed',
  );
});
