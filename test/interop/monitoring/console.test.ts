/**
 * The console in a real browser, with a celeriac worker and a Python worker: every view passes the accessibility checker, and
 * every action does what it says. It is mounted under a prefix of another Express app. Without a Chromium on the PATH
 * the tests count as skipped.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import express from 'express';
import { once } from 'node:events';
import type { Server } from 'node:http';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import type { PastTask } from '../../../src/operations/history/history.ts';
import { taskDocument } from '../../../src/manager/api/task-document.ts';
import { mountManager, type MountedManager } from '../../../src/express/index.ts';
import { Celeriac, chord, crontab, JobManager, RedBeat } from '../../../src/index.ts';
import { settingReference } from '../../../src/manager/api/setting-reference.ts';
import { hasChromium, Operator, yes } from '../../support/console.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { untilRecording } from '../../support/history.ts';
import { API_KEYS } from '../../support/job-api.ts';
import { startPythonWorker, startWorker, type RunningWorker } from '../../support/processes.ts';
import { Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { freePort } from '../../support/redis.ts';
import { skipBackoffs } from '../../support/time-passes.ts';
import { until } from '../../support/until.ts';

const HOSTILE = '<img src=x onerror=alert(1)>';

(hasChromium ? describe : describe.skip)('the console', () => {
  const redis = useRedis();
  let proxy: Proxy;
  let app: Celeriac;
  let mounted: MountedManager;
  let server: Server;
  let port: number;
  let python: RunningWorker;
  let worker: RunningWorker;
  let operator: Operator;
  let page: Page;
  let redbeat: RedBeat;
  let jobs: JobManager;
  const ids = { charge: '', python: '', body: '', job: '', hostile: '', retried: '' };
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
    const broker = redis.freshDb();
    proxy = await Proxy.start(broker);
    const beatScheduler = 'redbeat.RedBeatScheduler';
    app = autoClose(
      new Celeriac('client', { brokerUrl: broker, resultBackend: broker, taskSendSentEvent: true, beatScheduler }),
    );
    const managerApp = autoClose(
      new Celeriac('manager', {
        brokerUrl: proxy.url,
        resultBackend: proxy.url,
        celeriacManagerApiKeys: API_KEYS,
        beatScheduler,
      }),
    );
    managerApp.configure({ logger: keepingLogger([]) });
    [jobs, redbeat, port] = [autoClose(new JobManager(app)), autoClose(new RedBeat(app)), await freePort()];
    mounted = autoClose(await mountManager(managerApp));
    await listen();
    onCleanup(stopListening);
    const fixture = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'console.mjs');
    [python, operator, worker] = await Promise.all([
      startPythonWorker(
        { broker },
        {
          settings: { result_extended: true },
          args: ['-P', 'threads', '-c', '4', '-E', '-Q', 'legacy,spare', '-n', 'python@shop-2'],
        },
      ),
      Operator.start(home()),
      startWorker({ broker }, { app: fixture, args: ['-E', '-n', 'celeriac@shop-1'] }),
    ]);
    await untilRecording(app);
    await fill();
    ({ page } = operator);
  });

  async function fill(): Promise<void> {
    const send = async (name: string, args: unknown[], more = {}): Promise<string> =>
      (await app.sendTask(name, { args, ...more })).id;
    const part = (region: string, more = {}) => app.signature('reports.part', { args: [region] }).set(more);
    await redbeat.save({
      name: 'morning-digest',
      task: 'mails.send',
      schedule: crontab({ hour: 6, minute: 30, timezone: 'Europe/Berlin' }),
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
    const mails = Array.from({ length: 8 }, (_, at) => app.sendTask('mails.send', { args: [`user${at}@example.com`] }));
    for (const sent of await Promise.all([...mails, app.sendTask('tasks.add', { args: [2, 3], queue: 'legacy' })]))
      await sent.get({ timeout: 60 });
    await until('the failures to be recorded', async () => (await app.history.list({ state: 'FAILURE' })).total === 6);
  }

  async function logIn(key: string): Promise<void> {
    await page.getByLabel('API key or token').fill(key);
    await page.keyboard.press('Enter');
  }

  const result = (id: string): Promise<unknown> => app.asyncResult(id).get({ timeout: 60 });

  /** Delays the page's matching requests until the returned function is called. */
  async function hold(url: RegExp): Promise<() => Promise<void>> {
    let release = (): void => undefined;
    const isReleased = new Promise<void>((resolve) => (release = resolve));
    await page.route(url, (request) => isReleased.then(() => request.continue()));
    return () => {
      release();
      return page.unrouteAll({ behavior: 'wait' });
    };
  }

  test('the login page asks for an API key and rejects a wrong one', async () => {
    await page.goto(home());
    await operator.follow('celeriac_manager_api_keys');
    await operator.sees('CELERIAC_MANAGER_API_KEYS=');
    await operator.button('Back').click();
    await logIn('a key that is not known');
    await operator.sees('Refused: the API key is not known');
    expect(await operator.accessibilityFindings()).toEqual([]);
    await logIn(API_KEYS.root.key);
    await operator.sees('root · admin');
  });

  test.each<[string, () => string, string[]]>([
    ['overview', () => '?minutes=15', ['Open the dead letters', 'Tasks per minute', 'archive', 'python@shop-2']],
    ['tasks', () => 'tasks', ['mails.send']],
    ['failures', () => 'errors', ['the card has expired', 'TypeError']],
    ['statistics', () => 'statistics?period=1h', ['mails.send', 'tasks.add']],
    ['task-type', () => 'statistics/orders.charge', ['in steps of 5 min', 'the card has expired', 'Latest tasks']],
    ['waiting', () => 'waiting', ['archive.pack', 'reports.part']],
    ['task', () => `tasks/${ids.retried}`, ['Traceback', 'retry', 'the warehouse does not answer']],
    ['canvas', () => `tasks/${ids.body}`, ['holds up the rest']],
    ['jobs', () => 'jobs', ['of 3000', 'bob']],
    ['job', () => `jobs/${ids.job}`, ['imports 3000 rows', 'of 3000']],
    ['queues', () => 'queues', ['archive', 'Limit renderer', 'globex']],
    ['queue', () => 'queues/archive', ['Tasks that fill it', 'archive.pack']],
    ['dead-letters', () => 'dead-letters', ['Unreadable message']],
    ['schedules', () => 'schedules', ['morning-digest', '30 6 * * * Europe/Berlin', 'every 15 minutes']],
    [
      'setting',
      () => 'settings/task_send_sent_event',
      ['app.conf.task_send_sent_event = True', 'taskSendSentEvent: true'],
    ],
    ['workers', () => 'workers', ['python@shop-2', 'exports.render']],
  ])(
    'the %s view passes the accessibility check in light and dark mode, and fits a phone screen',
    async (_name, fragment, texts) => {
      await operator.open(fragment());
      for (const text of texts) await operator.sees(text);
      await operator.inspect();
    },
  );

  test("a task's page has its state, duration and one action in the header, and gives its error once", async () => {
    await operator.open(`tasks/${ids.retried}`);
    await operator.button('Run again').waitFor();
    await page.locator('.loading').first().waitFor({ state: 'hidden' });
    expect(await page.locator('.page-head').innerText()).toMatch(
      /^stock\.sync\s+failure\s+after [\d.]+ m?s\s+Run again\s*$/u,
    );
    expect((await page.locator('.timeline .state').allInnerTexts()).join(' ')).toMatch(
      /^sent (?:.*started .*retry ){2}.*started failure$/u,
    );
    expect(await page.locator('.timeline time').first().innerText()).toMatch(/^\w{3} \d+ \d\d:\d\d:\d\d$/u);
    expect(await page.getByText('the warehouse does not answer').and(page.locator(':not(pre)')).count()).toBe(1);
    await operator.follow('Statistics of this task type');
    await page.getByRole('img', { name: '0 succeeded, 1 failed, 2 were retried' }).waitFor();
  });

  test('no list shows a destructive button outside of a menu', async () => {
    for (const view of ['queues', 'waiting', 'workers', 'jobs', 'dead-letters', 'tasks?state=STARTED']) {
      await operator.open(view);
      await page.locator('td [role=menuitem].danger').first().waitFor({ state: 'attached' });
      expect([view, await page.locator('.danger:visible').count()]).toEqual([view, 0]);
    }
  });

  test("a row's menu works by keyboard, and gets the focus back from its dialog", async () => {
    const menu = 'Actions for archive';
    await operator.open('queues');
    await operator.button(menu).focus();
    for (const [key, focused] of [
      ['Enter', 'Pause: archive'],
      ['ArrowDown', 'Purge: archive'],
      ['ArrowDown', 'Pause: archive'],
      ['End', 'Purge: archive'],
      ['Home', 'Pause: archive'],
      ['Escape', menu],
      ['Space', 'Pause: archive'],
      ['Tab', null],
      ['Shift+Tab', menu],
      ['ArrowUp', 'Purge: archive'],
    ] as const) {
      await page.keyboard.press(key);
      expect([
        key,
        await page.evaluate('document.activeElement.ariaLabel'),
        await page.getByRole('menu').count(),
      ]).toEqual([key, focused, focused?.includes(':') ? 1 : 0]);
    }
    expect(await operator.accessibilityFindings()).toEqual([]);
    await page.keyboard.press('Enter');
    await page.getByRole('dialog', { name: 'Purge: archive' }).waitFor();
    await page.keyboard.press('Escape');
    await operator.button(menu).and(page.locator(':focus')).waitFor();
    for (const menus of [1, 0]) {
      await operator.button(menu).click();
      expect(await page.getByRole('menu').count()).toBe(menus);
    }
  });

  test('HTML in task names and arguments is escaped, and secrets are masked', async () => {
    await operator.open(`tasks/${ids.hostile}`);
    await page.getByRole('heading', { name: HOSTILE }).waitFor();
    await operator.sees('<script>alert(2)</script>');
    expect(await page.locator('main img, main script').count()).toBe(0);
    await operator.open(`tasks/${ids.charge}`);
    await operator.sees("{'api_token': '********'}");
    await operator.open('tasks');
    await page.getByLabel('Search').fill('hunter2');
    await page.keyboard.press('Enter');
    await operator.sees('No task matches');
    expect(page.url()).toBe(`${home()}/#/tasks?search=hunter2`);
  });

  test('an admin reruns failed tasks of Python and celeriac workers, singly or by filter', async () => {
    await operator.open(`tasks/${ids.charge}`);
    await operator.act('Run again', '1 task sent again.', async (dialog) => {
      expect(await operator.accessibilityFindings()).toEqual([]);
      await dialog.getByLabel('Keyword arguments').fill('{"card": "valid"}');
    });
    expect(await result(ids.charge)).toEqual([1043, 'hunter2']);
    await operator.open(`tasks/${ids.python}`);
    await operator.act('Run again', '1 task sent again.', async (dialog) => {
      await operator.sees('no chain, chord or callbacks', dialog);
      await dialog.getByLabel('positional').fill('[1, oops]');
      await page.keyboard.press('Enter');
      await operator.sees('Nothing was sent: args is not JSON', dialog);
      await dialog.getByLabel('positional').fill('[9007199254740993, 2]');
    });
    await until('its success', async () => (await app.asyncResult(ids.python).state()) === 'SUCCESS');
    expect(await result(ids.python)).toBe(9_007_199_254_740_995n);
    await operator.open('errors');
    await operator.follow(/CardDeclined/u);
    await operator.sees('2 tasks in the history');
    await operator.act('Run all again: 2 tasks', '2 tasks sent again.', yes);
  });

  test('an admin changes a limit, and revokes tasks singly or by filter', async () => {
    await operator.open('queues');
    await operator.act('Change: renderer', 'Nothing was changed.', async (dialog) => {
      expect(await dialog.getByLabel('Tasks at once').inputValue()).toBe('1');
    });
    await operator.act('Change: renderer', 'concurrency 2', (dialog) => dialog.getByLabel('Tasks at once').fill('2'));
    const rendering = async (state: string): Promise<number> =>
      (await app.history.list({ name: 'exports.render', state })).total;
    await until('one more to start', async () => (await rendering('STARTED')) === 3);
    await operator.open('tasks?name=exports.render&state=RECEIVED');
    await operator.act(/^Revoke: exports/u, '1 task revoked.', yes);
    await until('its revoke', async () => (await rendering('REVOKED')) === 1);
    await operator.open('tasks?name=exports.render&state=STARTED');
    await operator.act('Revoke all: 3 tasks', '3 tasks revoked.', (dialog) => dialog.getByRole('checkbox').check());
    await until('their end', async () => (await rendering('REVOKED')) === 4);
  });

  test('table rows do not move during updates while the pointer rests on one, and while some are selected', async () => {
    const mail = async (to: string): Promise<void> => {
      await (await app.sendTask('mails.send', { args: [`${to}@steady.example`] })).get({ timeout: 60 });
    };
    const rows = operator.table('Tasks').locator('tbody tr');
    await mail('first');
    await operator.open('tasks?search=steady.example&state=SUCCESS');
    await operator.row('Tasks', 'first@').hover();
    await mail('second');
    await operator.polling(operator.sees('2 tasks in the history'));
    expect(await rows.count()).toBe(1);
    await rows.getByRole('checkbox').check();
    await operator.moveAway();
    await mail('third');
    await operator.polling(operator.sees('3 tasks in the history'));
    expect(await rows.count()).toBe(1);
    await operator.button('Clear selection').click();
    await rows.first().getByText('third@').waitFor();
  });

  test('a list that loads late does not move the row under the pointer', async () => {
    const release = await hold(/\/waiting\?/u);
    await operator.open('tasks?search=reports.part');
    const row = operator.row('Tasks', 'north');
    await row.hover();
    const box = await row.boundingBox();
    await release();
    await operator.sees('This appears when the pointer leaves');
    expect(await row.boundingBox()).toEqual(box);
    await operator.moveAway();
    await operator.row('Waiting tasks', 'west').waitFor();
  });

  test('an admin sends a task and is taken to its page, and filters suggest known values', async () => {
    await operator.open('tasks');
    await page.locator('datalist option[value="orders.charge"]').waitFor({ state: 'attached' });
    await operator.act('Send a task', /^Sent tasks\.add as task \w{8}…$/u, async (dialog) => {
      // The dialog asks the workers once a minute, and waits only a second for their replies.
      const hints = (text: string): Promise<void> => operator.polling(operator.sees(text, dialog));
      await dialog.getByLabel('Queue').fill('nowhere');
      await hints('No responding worker consumes the queue nowhere.');
      await dialog.getByLabel('Queue').fill('legacy');
      await dialog.getByLabel('Task name').fill('tasks.ad');
      await hints('No responding worker has a task of this name. Did you mean tasks.add?');
      await dialog.getByLabel('Task name').fill('tasks.add');
      await dialog.getByLabel('Queue').fill('');
      await hints('No responding worker of the queue celery has this task. It runs in: ');
      await dialog.getByLabel('Queue').fill('legacy');
      await operator.polling(dialog.locator('.hint').waitFor({ state: 'hidden' }));
      await dialog.getByLabel('Positional').fill('[9007199254740993, 4]');
    });
    await operator.polling(operator.sees('9007199254740997'));
  });

  test("a job's page lists its steps with their states", async () => {
    await operator.open(`jobs/${ids.job}`);
    expect(await page.getByRole('row').filter({ hasText: 'download' }).innerText()).toMatch(/completed/iu);
  });

  test('an admin pauses, resumes, cancels and restarts a job', async () => {
    await operator.open(`jobs/${ids.job}`);
    const named = (id: string): string => `The job catalog.import ${id.slice(0, 8)}`;
    await operator.sees('imports 3000 rows');
    // The notice differs if the job reaches a pause point before the manager has answered.
    await worker.kill('SIGSTOP');
    await operator
      .act('Pause', `${named(ids.job)} stops at its next pause point`)
      .finally(() => worker.kill('SIGCONT'));
    await operator.act('Resume', `${named(ids.job)} resumes from its checkpoint`);
    const resumed = (await jobs.getJob(ids.job)).resumedAs ?? '';
    expect(page.url()).toContain(resumed);
    await operator.act('Cancel', `${named(resumed)} is cancelled`, yes);
    expect((await jobs.getJob(resumed)).status).toBe('cancelled');
    await operator.act('Restart', `${named(resumed)} was restarted`, yes);
    expect(page.url()).toContain((await jobs.getJob(resumed)).restartedAs);
  });

  describe('with approvals whose arguments begin alike', () => {
    const TENANT = '7c9e6679-7425-40de-944b-e07fc1f90ae7';
    const NOTE = `${HOSTILE} ${'long '.repeat(30)}end`;
    const ARGUMENTS = /jobs\/refund-1\/arguments$/u;
    const argumentsIn = (id: string) => operator.row('Jobs', id).locator('code');
    const tooltips = (): Promise<string[]> => page.getByRole('tooltip').allInnerTexts();
    const untilTooltip = (order: number): Promise<void> =>
      until(`the tooltip of order ${order}`, async () => (await tooltips()).join().includes(`order ${order}`));

    beforeAll(async () => {
      for (const order of [1, 2, 3]) {
        const args = [TENANT, `order ${order}`, { password: 'hunter2', note: NOTE }];
        await jobs.createJob('refunds.approve', { jobId: `refund-${order}`, args, userId: 'bob' });
      }
      await until('the waits', async () => (await jobs.listJobs({ waitsFor: 'value' })).jobs.length === 3);
    });

    test('the page of waiting tasks links to them', async () => {
      await operator.open('waiting');
      await operator.follow('Jobs that wait for a value');
      expect(page.url()).toBe(`${home()}/#/jobs?waits_for=value`);
      await argumentsIn('refund-1').waitFor();
      expect(await operator.table('Jobs').locator('tbody tr').count()).toBe(3);
      await operator.inspect();
    });

    test('hovering shows the whole text, masked and escaped, and moves no row', async () => {
      await operator.open('jobs?waits_for=value');
      const before = await argumentsIn('refund-1').boundingBox();
      // Each tooltip covers the next row.
      for (const order of [3, 2]) {
        await argumentsIn(`refund-${order}`).hover();
        await untilTooltip(order);
        expect(await tooltips()).toEqual([expect.stringContaining(`{'password': '********', 'note': '${NOTE}'}`)]);
      }
      expect(await page.locator('main img').count()).toBe(0);
      expect(await argumentsIn('refund-1').boundingBox()).toEqual(before);
      await operator.moveAway();
      await page.getByRole('tooltip').waitFor({ state: 'detached' });
    });

    test.each(['Escape', 'Tab'])('the keyboard focus shows the whole text, until %s is pressed', async (key) => {
      await operator.open('jobs?waits_for=value');
      await argumentsIn('refund-2').waitFor();
      await operator.row('Jobs', 'refund-2').getByRole('link').focus();
      await page.keyboard.press('Tab');
      await untilTooltip(2);
      expect(await operator.accessibilityFindings()).toEqual([]);
      await page.keyboard.press(key);
      await page.getByRole('tooltip').waitFor({ state: 'detached' });
    });

    test.each(['jobs?waits_for=value', 'jobs/refund-1'])(
      'in %s, the main button of an admin sends a value, and Pause is in the menu',
      async (fragment) => {
        await operator.open(fragment);
        await operator.button('Send a value: refunds.approve refund-1').waitFor();
        expect(await operator.action('Pause: refunds.approve refund-1').getAttribute('role')).toBe('menuitem');
      },
    );

    test.each([
      ['its row', 'jobs?waits_for=value', 'Send a value: refunds.approve refund-2'],
      ['its page', 'jobs/refund-2', 'Send a value'],
    ])("from %s, the dialog for a value shows a job's arguments, masked and escaped", async (_, fragment, button) => {
      await operator.open(fragment);
      await operator.choose(button);
      const dialog = page.getByRole('dialog');
      const text = await dialog.getByRole('group', { name: 'Arguments' }).innerText();
      expect(text).toContain(`'order 2', {'password': '********', 'note': '${NOTE}'}`);
      expect(await dialog.locator('img').count()).toBe(0);
      await page.keyboard.press('Escape');
    });

    test('a value cannot be sent while the arguments load, and long ones leave the buttons on the screen', async () => {
      await operator.open('jobs/refund-1');
      await operator.sees('order 1');
      const loaded = Promise.withResolvers<undefined>();
      await page.route(ARGUMENTS, async (route) => {
        await loaded.promise;
        await route.fulfill({ json: { args: `('${'x'.repeat(4000)}',)`, kwargs: '{}' } });
      });
      onCleanup(() => page.unroute(ARGUMENTS));
      await operator.choose('Send a value');
      const submit = page.getByRole('dialog').locator('[type=submit]');
      await operator.sees('Checking…');
      expect(await submit.isDisabled()).toBe(true);
      loaded.resolve(undefined);
      await operator.inspect();
      expect(await submit.isDisabled()).toBe(false);
      expect((await submit.boundingBox())?.y).toBeLessThan(700);
      await page.keyboard.press('Escape');
    });

    test.each([
      ["The job's arguments are hidden or unknown.", 200, { args: null, kwargs: null }],
      ['The job has no arguments.', 200, { args: '()', kwargs: '{}' }],
      ["The job's arguments could not be loaded: Too many requests.", 429, { detail: 'Too many requests' }],
    ])('the dialog for a value can be confirmed when it says "%s"', async (text, status, json) => {
      await page.route(ARGUMENTS, (route) => route.fulfill({ status, json }));
      onCleanup(() => page.unroute(ARGUMENTS));
      await operator.open('jobs/refund-1');
      await operator.choose('Send a value');
      const dialog = page.getByRole('dialog');
      await operator.sees(text, dialog);
      await dialog.getByRole('button', { name: 'Send a value', disabled: false }).waitFor();
      await page.keyboard.press('Escape');
    });

    test("the notice of a sent value names its job, and is gone on another job's page", async () => {
      await jobs.createJob('refunds.approve', { jobId: 'refund-4', userId: 'bob' });
      await operator.open('jobs/refund-4');
      await operator.choose('Send a value: refunds.approve refund-4');
      await page.getByLabel('true', { exact: true }).check();
      await page.getByRole('dialog').locator('[type=submit]').click();
      await operator.sees('The job refunds.approve refund-4 has received the value for step "approval".');
      await operator.open('jobs/refund-1');
      await operator.button('Send a value: refunds.approve refund-1').waitFor();
      expect(await page.locator('.notice').count()).toBe(0);
    });

    test('an admin answers one and pauses another from the list', async () => {
      await operator.open('jobs?waits_for=value');
      await operator.act('Send a value: refunds.approve refund-2', 'has received the value', (dialog) =>
        dialog.getByLabel('false', { exact: true }).check(),
      );
      expect(await result('refund-2')).toBe(false);
      await operator.act('Pause: refunds.approve refund-3', 'The job refunds.approve refund-3 is paused.');
      await until('the pause', async () => (await jobs.getJob('refund-3')).status === 'paused');
      expect((await jobs.getJob('refund-1')).waiting).not.toBeNull();
    });
  });

  test.each([
    ['Pause: legacy', () => 'queues', /cluster\/workers/u],
    ['Send a task', () => 'queues/legacy', /task-routes$/u],
    ['Run all again', () => 'tasks?state=FAILURE', /history\/rerun/u],
  ])(
    'the dialog "%s" cannot be confirmed while it checks what the action would affect',
    async (button, fragment, check) => {
      await operator.open(fragment());
      const release = await hold(check);
      await operator.choose(button);
      const dialog = page.getByRole('dialog');
      await operator.sees('Checking…', dialog);
      await dialog.locator('form').dispatchEvent('submit');
      expect(await dialog.locator('[type=submit]').isDisabled()).toBe(true);
      await release();
      await dialog.getByRole('button', { name: /^(?:Pause|Send|Run)/u, disabled: false }).waitFor();
      expect(await dialog.getByRole('alert', { includeHidden: true }).textContent()).toBe('');
      await page.keyboard.press('Escape');
    },
  );

  test.each([
    ['Pause: legacy', 'queues', /cluster\/workers/u],
    ['Send a task', 'queues/legacy', /task-routes$/u],
    ['Run all again', 'tasks?state=FAILURE', /history\/rerun/u],
  ])(
    'the dialog "%s" shows an error if its preview of the action fails, and can still be confirmed',
    async (button, fragment, check) => {
      await operator.open(fragment);
      await page.route(check, (request) => request.fulfill({ status: 500, json: { detail: 'the check broke' } }));
      // This answers the action itself, so that nothing changes for the later tests.
      await page.route(/\/(?:pause|send-task|rerun)$/u, (request) =>
        request.request().postData()?.includes('dry_run')
          ? request.fallback()
          : request.fulfill({ json: { message: 'Confirmed.', task_id: 'sent', warnings: [] } }),
      );
      await operator.act(button, 'Confirmed.', async (dialog) => {
        await operator.sees('The consequences could not be checked: the check broke.', dialog);
        expect(await dialog.locator('.hint').count()).toBe(1);
        expect(await operator.accessibilityFindings()).toEqual([]);
        if (button === 'Send a task') await dialog.getByLabel('Task name').fill('tasks.add');
      });
      await page.unrouteAll({ behavior: 'wait' });
    },
  );

  test('rerunning selected lost tasks previews all of them, sends them in small batches, and survives a failed batch', async () => {
    const task = taskDocument((await app.history.get(ids.retried)) as PastTask);
    const tasks = ['a', 'b', 'c', 'd', 'e', 'f', 'g'].map((id) => ({ ...task, id, state: 'LOST', actions: ['rerun'] }));
    const requests: string[] = [];
    await page.route(/history\/tasks\?.*id=/u, (request) => request.fulfill({ json: { tasks } }));
    await page.route(/history\/rerun/u, (request) => {
      const { ids: chosen, dry_run } = request.request().postDataJSON() as { ids: string[]; dry_run?: true };
      if (dry_run === undefined) requests.push(chosen.join(''));
      if (chosen[0] === 'd') return request.fulfill({ status: 500, json: { detail: 'it broke' } });
      const isRefused = (id: string): boolean => dry_run === true && id > 'e';
      const sent = chosen.filter((id) => !isRefused(id)).map((id) => ({ id, notes: [`Note ${id === 'd' ? 2 : 1}.`] }));
      const refused = chosen.filter(isRefused).map((id) => ({ id, reason: `task ${id} cannot run again: no way` }));
      return request.fulfill({ json: { message: 'Checked.', sent, refused } });
    });
    await operator.open(`selection?ids=${encodeURIComponent(JSON.stringify(tasks.map(({ id }) => id)))}`);
    await operator.table('Tasks').getByRole('checkbox', { name: 'Select all' }).check();
    await operator.act('Run again: 7 tasks', '4 tasks sent again, 3 refused.', async (dialog) => {
      expect(await dialog.locator('.hint').allInnerTexts()).toEqual([
        'Each of 4 tasks: Note 1.',
        'Task d: Note 2.',
        'Each of 2 tasks: It cannot run again: no way.',
      ]);
    });
    expect(requests).toEqual(['abc', 'def', 'g']);
    await page.unrouteAll({ behavior: 'wait' });
  });

  test('a partial rerun preview is flagged, and on a phone the notice stays small, avoids the selection bar and closes on navigation', async () => {
    const task = taskDocument((await app.history.get(ids.retried)) as PastTask);
    const tasks = ['a', 'b'].map((id) => ({ ...task, id, state: 'FAILURE', actions: ['rerun'] }));
    const sent = [{ id: 'a', notes: ['A long note. '.repeat(100)] }];
    await page.route(/history\/tasks\?.*id=/u, (request) => request.fulfill({ json: { tasks } }));
    await page.route(/history\/rerun/u, (request) =>
      request.fulfill({ json: { message: 'Sent.', sent, refused: [] } }),
    );
    await page.setViewportSize({ width: 390, height: 800 });
    await operator.open(`selection?ids=${encodeURIComponent('["a","b"]')}`);
    const selectAll = operator.table('Tasks').getByRole('checkbox', { name: 'Select all' });
    await selectAll.check();
    await operator.button('Run again: 2 tasks').click();
    await operator.sees('Only 1 of the tasks were checked.');
    await page.getByRole('dialog').locator('[type=submit]').click();
    const notice = page.locator('.notice');
    expect((await notice.boundingBox())?.height).toBeLessThan(100);
    await page.getByRole('dialog').waitFor({ state: 'hidden' });
    await selectAll.check();
    await page.locator('.bulk').waitFor();
    expect((await notice.boundingBox())?.y).toBeLessThan(100);
    await operator.open('queues');
    await notice.waitFor({ state: 'hidden' });
    await page.setViewportSize({ width: 1280, height: 800 });
    await page.unrouteAll({ behavior: 'wait' });
  });

  test('an expired task is not shown as runnable, and the age of a Python message is shown as a lower bound', async () => {
    await app.sendTask('archive.pack', { queue: 'stale', expires: new Date(Date.now() - 1000) });
    const message = JSON.parse((await app.broker.command('RPOP', 'stale')) as string) as { properties: object };
    const properties = { ...message.properties, delivery_tag: 'without-a-time' };
    await app.broker.command('LPUSH', 'stale', JSON.stringify({ ...message, properties }));
    await operator.open('queues');
    await operator.follow(/^> \d/u, operator.row('Queues', 'stale'));
    await operator.row('Waiting tasks', /expired.*a worker to discard it/su).waitFor();
    await operator.follow('archive.pack', operator.table('Waiting tasks'));
    await operator.sees(/^This task .*expire/u);
    expect(await operator.action('Revoke').count()).toBe(0);
    await app.broker.command('DEL', 'stale');
  });

  test("the counts in a chord's description link to its header tasks", async () => {
    const [part] = (await app.history.list({ name: 'reports.part', search: 'north' })).tasks;
    for (const [id, sentence] of [
      [ids.body, /^This task /u],
      [part?.id, /^Chord /u],
    ] as const) {
      for (const [number, states] of [
        ['2', ['success', 'success']],
        ['3 parts', ['received', 'success', 'success']],
      ] as const) {
        await operator.open(`tasks/${id}`);
        await operator.follow(new RegExp(`^${number}$`, 'u'), page.locator('p').filter({ hasText: sentence }));
        await operator.row('Tasks', 'north').waitFor();
        expect((await operator.table('Tasks').locator('.state').allInnerTexts()).toSorted()).toEqual(states);
      }
    }
  });

  test('a failed chord is drawn as failed, and no outdated graph is shown after a rerun', async () => {
    const part = app.signature('orders.charge', { args: [1044] }).set({ taskId: 'declined' });
    const body = await chord([part], app.signature('reports.join')).applyAsync();
    await expect(result(body.id)).rejects.toThrow('the card has expired');
    // The part's failure rejects the result, and that of the body is stored later.
    await until('the failure of the body', () => body.failed());
    await until('the record of the part', async () => (await app.history.get('declined'))?.state === 'FAILURE');
    await operator.open(`tasks/${body.id}`);
    await operator.sees('The workflow has failed at orders.charge[declined]');
    expect(await page.locator('.canvas [aria-current=true] .status').textContent()).toBe('failure · did not run');
    await operator.sees('ChordError');
    expect(await operator.action('Run again').count()).toBe(0);
    await operator.sees('None, because it was not sent');
    const node = page.getByRole('link', { name: 'orders.charge failure', exact: true });
    await node.click();
    await operator.moveAway();
    await node.and(page.locator('[aria-current=true]')).waitFor();
    const release = await hold(/\/workflow$/u);
    await operator.act('Run again', '1 task sent again.', (dialog) =>
      dialog.getByLabel('Keyword arguments').fill('{"card": "valid"}'),
    );
    await operator.sees('Updating…');
    expect(await node.count()).toBe(0);
    await release();
    await page.getByRole('link', { name: 'orders.charge success' }).waitFor();
  });

  test('a task that waits for its rateLimit is not shown as waiting for a slot or a shared limit', async () => {
    await result((await app.sendTask('sms.send')).id);
    const { id } = await app.sendTask('sms.send');
    await operator.open('waiting?name=sms.send');
    await operator.row('Waiting tasks', /celeriac@shop-1 to start it|a limit or its turn/u).waitFor();
    await page.setViewportSize({ width: 390, height: 800 });
    expect((await page.getByLabel('Name', { exact: true }).boundingBox())?.width).toBeGreaterThan(300);
    await page.setViewportSize({ width: 1280, height: 800 });
    await operator.open(`tasks/${id}`);
    await operator.sees("Each worker applies the task's option rateLimit");
    expect(await page.getByRole('link', { name: 'Open the limits' }).count()).toBe(0);
    await operator.follow('rateLimit');
    await operator.sees("{ rateLimit: '100/m' }");
  });

  test('an empty queue is shown as empty, even if its last sample showed growth', async () => {
    const rates = { in: 0.1, out: 0, source: 'events' };
    const series = { depth: [], in: [], out: [] };
    const queues = [{ name: 'legacy', depth: 4, growth: 0.1, seconds_until_empty: null, rates, series }];
    await page.route(/statistics\/queues/u, (request) => request.fulfill({ json: { queues } }));
    await operator.open('queues');
    await operator.row('Queues', /legacy.*6\/min in.*is empty/su).waitFor();
    await page.unrouteAll({ behavior: 'wait' });
  });

  test("the overview keeps the manager's ranking, sorts the queues by it, and fits the first screen", async () => {
    const since = new Date(Date.now() - 600_000).toISOString();
    const warnings = ['spare', 'legacy', 'a', 'b', 'c', 'd', 'e'].map((subject) => ({
      ...{ kind: 'stalled-queue', severity: 'critical', subject, since, affected: 141 },
      ...{ summary: `Queue ${subject} has stalled`, next: 'Restart its workers' },
    }));
    const json = { warnings, redis: [{ name: 'broker', used_bytes: 2 ** 29, max_bytes: 2 ** 31 }] };
    await page.route(/cluster\/warnings/u, (request) => request.fulfill({ json }));
    await operator.open();
    await operator.sees('7 problems need attention');
    await operator.sees('3 more problems');
    expect(await page.locator('.conditions li').first().innerText()).toMatch(
      /^critical\s+Queue spare has stalled\.\s+Restart its workers\.\s+Open the queue\s+141 affected for 10 min$/u,
    );
    for (const part of [operator.table('Queues'), operator.table('Workers'), page.getByText('512 MiB of 2 GiB')]) {
      const { y = Infinity, height = 0 } = (await part.boundingBox()) ?? {};
      expect(y + height).toBeLessThan(800);
    }
    const throughput = page.locator('.card', { hasText: 'Tasks per minute' }).locator('.plot');
    for (const part of [throughput, operator.table('Queues')]) {
      const { y = Infinity, height = 0 } = (await part.boundingBox()) ?? {};
      expect(y + height).toBeLessThan(720);
    }
    await operator.row('Queues', 'archive').locator('[data-title="Longest wait"] a').waitFor();
    const tabs = page.getByRole('navigation');
    expect(await tabs.locator('a:has(.badge)').allTextContents()).toEqual(['Overview7', 'Queues7']);
    await tabs.getByRole('group', { name: 'System' }).getByRole('link', { name: 'Queues 7 problems' }).waitFor();
    const order = /spare stalled.*legacy stalled.*archive no consumer.*celery/su;
    // The empty queues are missing from a response for which the Python worker has taken over a second.
    const showsOrder = (): Promise<void> =>
      operator.polling(until('the ranked queues', async () => order.test(await operator.table('Queues').innerText())));
    await showsOrder();
    await operator.follow('All queues');
    await operator.button('Longest wait').waitFor();
    await showsOrder();
    warnings.length = 0;
    await operator.open();
    await operator.sees('No problems found');
    expect(await tabs.locator('.badge').count()).toBe(0);
    await page.unrouteAll({ behavior: 'wait' });
  });

  test('the overview has no card for errors while there are none, and an empty card is one line', async () => {
    await operator.open();
    await operator.table('Errors').waitFor();
    await page.route(/error-groups/u, (request) => request.fulfill({ json: { groups: [], total: 0 } }));
    await operator.polling(page.getByRole('link', { name: 'All errors' }).waitFor({ state: 'detached' }));
    await page.unrouteAll({ behavior: 'wait' });
    await operator.open('queues/spare');
    const card = page.locator('.card', { hasText: 'The queue is empty.' });
    expect((await card.boundingBox())?.height).toBeLessThan(50);
  });

  test('all views open on the last hour, but a search and a link with a filter cover any time', async () => {
    const shows = (period: string): Promise<void> =>
      page.locator('select option:checked').filter({ hasText: period }).waitFor({ state: 'attached' });
    for (const view of ['', 'errors', 'statistics', 'statistics/mails.send', 'queues/archive', 'tasks']) {
      await operator.open('tasks?state=FAILURE');
      await shows('any time');
      await operator.open(view);
      await shows('1 hour');
    }
    await operator.type('Search', 'user1@');
    await shows('any time');
    await operator.open('errors');
    await page.getByRole('heading', { name: 'Errors', level: 1 }).waitFor();
    await page.getByLabel('Last').selectOption('any time');
    await page.waitForURL(/errors\?since=any$/u);
    await operator.row('Errors', 'TimeoutError').waitFor();
    await shows('any time');
  });

  test('an admin pauses, resumes and purges a queue, and Escape cancels a confirmation dialog', async () => {
    await operator.open('queues');
    await operator.act('Pause: celery', 'Queue celery is paused.', yes);
    await operator.choose('Pause: legacy');
    await operator.polling(operator.sees('consume the queue again after a restart: python@shop-2'));
    await page.keyboard.press('Escape');
    const sent = await app.sendTask('mails.send', { args: ['late@example.com'] });
    expect((await app.why(sent.id)).waitsFor).toEqual({ kind: 'queue-resume' });
    await operator.act('Resume: celery', 'Queue celery is resumed.');
    expect(await result(sent.id)).toBe('sent to late@example.com');
    await operator.choose('Purge: archive');
    await page.keyboard.press('Escape');
    await operator.act('Purge: archive', '12 messages deleted from archive.', yes);
    expect(await app.broker.command('LLEN', 'archive')).toBe(0);
  });

  test('an admin discards one dead letter and resends another', async () => {
    await operator.open('dead-letters');
    const [latest, other] = await app.deadLetters.list();
    await operator.act(`Discard: message ${latest?.id}`, '1 message discarded.', yes);
    await operator.act(`Send again: message ${other?.id}`, '1 message sent again.', yes);
    await until('it to come back', async () => (await app.deadLetters.list()).length === 1);
    expect((await app.deadLetters.list())[0]?.id).not.toBe(other?.id);
  });

  test('an admin runs a periodic task immediately, disables it and enables it', async () => {
    await operator.open('schedules');
    await operator.act('Run now: morning-digest', 'Sent morning-digest', yes);
    await until('its run', async () => (await app.history.list({ search: 'sent to digest@' })).total === 1);
    const [run] = (await app.history.list({ search: 'sent to digest@' })).tasks;
    await operator.polling(
      operator.row('Schedules', 'morning-digest').locator(`[href$="${run?.id}"]`).getByText('success').waitFor(),
    );
    await operator.row('Schedules', 'stock').locator(`[href$="${ids.retried}"]`).getByText('failure').waitFor();
    await operator.act('Disable: morning-digest', 'is disabled.', yes);
    expect((await redbeat.load('morning-digest'))?.enabled).toBe(false);
    await operator.act('Enable: morning-digest', 'is enabled.');
    expect((await redbeat.load('morning-digest'))?.enabled).toBe(true);
  });

  test('the schedules have a total, pages and a search', async () => {
    const names = Array.from({ length: 201 }, (_, at) => `tenant-${String(at).padStart(3, '0')}`);
    for (const name of names) await redbeat.save({ name, task: 'mails.send', schedule: 86_400 });
    await operator.open('schedules');
    await operator.sees('1–200 of 203 schedules');
    await operator.button('Next').click();
    await operator.sees('201–203 of 203 schedules');
    await operator.row('Schedules', 'tenant-200').waitFor();
    await operator.inspect();
    await operator.type('Search', 'Tenant-01');
    await operator.sees('10 schedules');
    for (const name of names) await redbeat.delete(name);
  });

  test('an admin removes a queue from a Python worker, and shuts that worker down', async () => {
    await operator.open('workers');
    await operator.act('Cancel a queue: python@shop-2', 'no longer consumes spare', (dialog) =>
      dialog.getByRole('combobox').selectOption('spare'),
    );
    await page.getByRole('cell', { name: 'legacy', exact: true }).waitFor();
    await operator.act('Shut down: python@shop-2', 'was told to shut down', (dialog) =>
      operator.sees('No other worker consumes legacy.', dialog),
    );
    expect(await python.ended).toBe(0);
  });

  test('the page reports an unreachable manager or Redis, and recovers afterwards', async () => {
    await operator.open('tasks');
    await stopListening();
    await operator.polling(operator.sees('The manager is not responding. This page keeps retrying'));
    await listen();
    await operator.polling(page.getByText('keeps retrying').waitFor({ state: 'hidden' }));
    proxy.refuse(true);
    proxy.cutAll();
    await operator.polling(operator.sees('The manager cannot reach Redis'));
    proxy.refuse(false);
    skipBackoffs();
    await operator.polling(page.getByText('keeps retrying').waitFor({ state: 'hidden' }));
    await until('the gap to be noted', async () => (await app.history.coverage()).gaps.length > 0);
  });

  test('a viewer has no actions, and a user sees only their own jobs', async () => {
    await operator.button('Log out').click();
    await logIn(API_KEYS.vera.key);
    await operator.open('queues');
    await operator.sees('Dead letters');
    await page.getByRole('cell', { name: 'celery', exact: true }).waitFor();
    expect(await page.locator('main :is(button, [type=checkbox]):not(th button)').count()).toBe(0);
    await operator.open('jobs');
    await operator.row('Jobs', 'refund-1').locator('code').hover();
    await operator.sees("'password': '********'", page.getByRole('tooltip'));
    expect(await operator.action(/Send a value|Pause/u).count()).toBe(0);
    await operator.open('queues');
    await operator.button('Log out').click();
    await logIn(API_KEYS.bob.key);
    await operator.button('Pause: refunds.approve refund-1').waitFor();
    expect(await operator.action('Send a value').count()).toBe(0);
    expect(await page.getByRole('navigation').innerText()).toBe('Jobs');
    expect(await page.getByText('alice').count()).toBe(0);
  });

  test('the console has no script errors, injected scripts or external requests, and its assets stay under 250 kB', async () => {
    expect(operator.troubles).toEqual([]);
    const files = await Promise.all(
      ['/', '/console/main.js', '/console/style.css', '/console/settings.json'].map((file) => fetch(home() + file)),
    );
    expect(files.reduce((sum, { headers }) => sum + Number(headers.get('content-length')), 0)).toBeLessThan(250_000);
    expect(files[0]?.headers.get('content-security-policy')).toMatch(/^default-src 'none'; script-src 'self';/u);
  });
});

test("the console's code example and environment example for a setting produce the same value", () => {
  const advised = settingReference().settings.filter(
    ({ default: value, where }) => value !== null && where.startsWith('Set it'),
  );
  expect(advised.length).toBeGreaterThan(10);
  for (const { examples } of advised) {
    const [inCode = '', inEnvironment = ''] = examples.slice(-2).map(({ code }) => code);
    const [, name = '', value = ''] = /^(\w+): (.*),$/u.exec(inCode) ?? [];
    const [, variable = '', text = ''] = /^(\w+)='?(.*?)'?$/u.exec(inEnvironment) ?? [];
    const expected: unknown = Reflect.get(new Celeriac('code', { [name]: JSON.parse(value) as unknown }).config, name);
    const before = process.env;
    process.env = { ...before, [variable]: text };
    try {
      expect([name, Reflect.get(new Celeriac('environment').config, name)]).toEqual([name, expected]);
    } finally {
      process.env = before;
    }
  }
});

test('mountManager rejects celeriacManagerOpenAccess', async () => {
  await expect(mountManager(new Celeriac('open', { celeriacManagerOpenAccess: true }))).rejects.toThrow(
    'open_access is not allowed',
  );
});
