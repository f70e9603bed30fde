/**
 * Each number of the console opens exactly the tasks that it counts. The data has what makes counts and lists differ: reruns,
 * retries, a replacement, tasks in a Python worker's memory, keys that contain each other, and two workers with one name.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { brokerSettings } from '../../../src/broker/base/settings.ts';
import { HistoryKeys } from '../../../src/features/history/keys.ts';
import { Celeriac } from '../../../src/index.ts';
import { hasChromium, Operator, yes } from '../../support/console.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { untilRecording } from '../../support/history.ts';
import { launch, startPythonWorker, startWorker } from '../../support/processes.ts';
import { freePort } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const shop = join(root, 'test', 'fixtures', 'apps', 'console-numbers.mjs');
/** The points of charts, the positions in a queue and the numbers in sentences have tests of their own. */
const COUNTS = 'main a[href*="counted="]:not(.plot a, [href*="first="], li a)';
/** Lists the whole numbers above zero in figures, details and tables that are not links to what they count. */
const UNLINKED = `[...document.querySelectorAll('.figure strong, .facts dd, td.number')]
  .filter((each) => /^[1-9][\\d,]*( of |$)/.test(each.innerText.trim()))
  .filter((each) => !each.closest('[href*="counted="]') && !each.querySelector('[href*="counted="]'))
  .map((each) => each.outerHTML)`;

const loaded = (page: Page): Promise<void> =>
  until('all parts to be loaded', async () => {
    await page.evaluate('new Promise(requestAnimationFrame)');
    return (await page.locator('.loading').count()) === 0;
  });

/** Counts the rows of all pages. A list of runs has a row for each task, and says how many runs those have. */
async function listedIn(page: Page): Promise<number> {
  const next = page.getByRole('button', { name: 'Next page' });
  let rows = 0;
  for (let hasNext = true; hasNext;) {
    await loaded(page);
    rows += await page.locator('.list tbody tr').count();
    hasNext = await next.isVisible();
    if (hasNext) await next.press('Enter');
  }
  const [outcomes] = await page.locator('.outcomes').allInnerTexts();
  if (outcomes === undefined) return rows;
  const [runs = 0, ...byState] = outcomes.match(/\d+/gu)?.map(Number) ?? [];
  expect(byState.reduce((sum, tasks) => sum + tasks, 0)).toBe(rows);
  return runs;
}

(hasChromium ? describe : describe.skip)('counts in the console', () => {
  const redis = useRedis();
  let app: Celeriac;
  let operator: Operator;
  const followed = new Set<string>();

  const send = async (name: string, args: unknown[], more = {}): Promise<string> =>
    (await app.sendTask(name, { args, ...more })).id;
  const sendEach = async (name: string, values: readonly unknown[], more = {}): Promise<string[]> => {
    const ids = [];
    for (const value of values) ids.push(await send(name, [value], more));
    return ids;
  };
  const steps = (step: string, total: number): Promise<void> =>
    until(`${total} steps ${step}`, async () => (await app.history.list({ step })).totalSteps === total).catch(
      async (cause: unknown) => {
        const { tasks } = await app.history.list();
        const lines = tasks.map((task) => `${task.name}${task.args} ${task.steps.map(({ state }) => state).join(' ')}`);
        throw new Error(`Not ${total} steps ${step}:\n${lines.join('\n')}`, { cause });
      },
    );

  beforeAll(async () => {
    const [broker, port] = [redis.freshDb(), String(await freePort())];
    app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker, taskSendSentEvent: true }));
    const manager = [join(root, 'dist', 'cli', 'main.js'), '-b', broker, '--result-backend', broker, 'manager'];
    const python = ['-E', '-n', 'celery@shop-2', '-Q', 'legacy', '-P', 'threads', '-c', '1'];
    const env = { SHOP_HANGS: '1' };
    [operator] = await Promise.all([
      Operator.start(`http://127.0.0.1:${port}`),
      launch(process.execPath, [...manager, '--open-access', '--port', port], {}, /manager ready/u),
      startWorker({ broker }, { app: shop, args: ['-E', '-n', 'celery@shop-1'], env }),
      startWorker({ broker }, { app: shop, args: ['-E', '-n', 'celery@shop-2', '-Q', 'media,spare', '-c', '5'], env }),
      startPythonWorker({ broker }, { app: 'shop_app', args: python, env }),
    ]);
    await untilRecording(app);
    await fill();
  });

  async function fill(): Promise<void> {
    const legacy = { queue: 'legacy' };
    await sendEach('mails.send', ['ann@example.com', 'bob@example.com', 'cy@example.com']);
    await sendEach('mails.send', ['dee@example.com', 'eve@example.com'], legacy);
    await send('reports.plan', ['north']);
    await send('stock.sync', []);
    await send('orders.charge', [1040], legacy);
    const [fixed = '', stillBad = ''] = await sendEach('orders.charge', [1041, 1042, 1043]);
    await steps('FAILURE', 5);
    await app.history.rerun(fixed, { kwargs: { card: 'valid' } });
    await app.history.rerun(stillBad);

    await sendEach('exports.render', ['acme', 'acme', 'acme', 'acme-labs', 'acme-labs']);
    // Otherwise the other worker could get the permit first.
    await steps('STARTED', 18);
    await sendEach('exports.render', ['acme'], { queue: 'media' });
    await sendEach('ledger.post', ['a-17', 'a-17']);
    await send('videos.upload', ['intro.mp4']);
    await send('videos.encode', ['tour.mp4'], { queue: 'media' });
    await send('mails.send', ['later@example.com'], { countdown: 3600 });
    await send('mails.send', ['later@example.com'], { countdown: 3600, ...legacy });
    await sendEach('videos.encode', ['a.mp4', 'b.mp4', 'c.mp4'], legacy);
    await sendEach('archive.pack', [...Array(52).keys()], { queue: 'archive' });
    await sendEach('archive.index', [2023, 2024], { queue: 'archive' });
    await send('archive.pack', [2025], { queue: 'archive', countdown: 3600 });
    await app.broker.command('LPUSH', 'celery', '{"task": "orders.refund", "order": 1041');

    await Promise.all([steps('SUCCESS', 7), steps('FAILURE', 6), steps('RETRY', 3), steps('STARTED', 22)]);
    await until('the statistics', async () => (await app.history.taskStatistics()).all.count === 13);
    for (const [state, total] of [
      ['limited', 5],
      ['scheduled', 3],
      ['reserved', 2],
    ] as const)
      await until(`${total} ${state}`, async () => (await app.control.listWaiting({ state })).tasks.length === total);
    await until('the dead letter', async () => (await app.deadLetters.list()).length === 1);
  }

  // This test is the first, because the recording must not have reached the start of the axis.
  test('a point of a chart from before the recording says that the history does not reach it', async () => {
    const { page } = operator;
    await operator.open();
    const plot = page.locator('.card', { hasText: 'Tasks per minute' }).locator('.plot');
    await plot.getByRole('link').click({ position: { x: 54, y: 80 } });
    await page.waitForURL(/until=/u);
    await operator.moveAway();
    const since = Date.parse(new URLSearchParams(page.url().split('?')[1]).get('since') ?? '');
    // The axis has its minimum of six minutes, because the rest of the hour has no data.
    expect([Math.round((Date.now() - since) / 60_000 / 3), await listedIn(page)]).toEqual([2, 0]);
    await operator.sees('The history does not reach back to this interval');
  });

  test.each<[view: string, numbers: number[]]>([
    ['', [55, 4, 1, 3, 17, 2, 5, 2, 1, 1, 7, 6, 3, 60, 5]],
    ['queues', [55, 4, 2, 1, 1, 1, 2, 1, 1, 1, 3, 1, 1]],
    ['queues/archive', [55, 53, 2, 55]],
    ['queues/legacy', [0, 1, 2]],
    ['workers', [3, 17, 2, 5]],
    ['errors', [2, 1, 1]],
    ['statistics', [6, 5, 5, 1, 1, 1]],
    ['statistics?by=queue&period=1h', [10, 5, 3, 1]],
    ['statistics/mails.send', [5, 0, 0]],
    ['tasks?step=FAILURE', [4, 1]],
  ])('each count on page #/%s links to a list of exactly that many tasks', async (view, numbers) => {
    const { page } = operator;
    // A failure rate is also a link, but is not a count.
    const counts = page.locator(COUNTS).filter({ hasNotText: '%' });
    await operator.open(view);
    await loaded(page);
    let shown: number[] = [];
    // A view lacks the figures of a worker that has not replied within a second, until its next poll.
    await until('all counts', async () => {
      shown = (await counts.allInnerTexts()).map((text) => Number(/\d+/u.exec(text)?.[0]));
      return shown.length >= numbers.length;
    });
    expect(shown).toEqual(numbers);
    expect(await page.evaluate(UNLINKED)).toEqual([]);
    const hrefs = await Promise.all(numbers.map((_number, at) => counts.nth(at).getAttribute('href')));
    for (const [at, href] of hrefs.entries()) {
      // The start of a period moves on with the clock.
      const [start = '', end = ''] = (href ?? '').split(/(?<=since=)\d{4}-[^&]*/u);
      if (followed.has(start + end)) continue;
      followed.add(start + end);
      await page
        .locator(end === '' ? `[href="${start}"]` : `[href^="${start}"][href$="${end}"]`)
        .first()
        .click();
      await operator.moveAway();
      await page.waitForURL(/counted=/u);
      expect([href, await listedIn(page), await page.locator('.shortfall').count()]).toEqual([href, numbers[at], 0]);
      await operator.open(view);
    }
  });

  test("the overview's errors cover the same minutes as its count of failures", async () => {
    const sinceOf = async (name: string): Promise<string | null> => {
      const href = await operator.page.getByRole('link', { name }).getAttribute('href');
      return new URLSearchParams(href?.split('?')[1]).get('since');
    };
    await operator.open();
    await until('the same start', async () => (await sinceOf('Failed 6')) === (await sinceOf('All errors')));
    expect(await sinceOf('All errors')).toMatch(/:00\.000Z$/u);
  });

  test('a count within a sentence links to a list of exactly that many tasks', async () => {
    const { page } = operator;
    const idOf = async (query: object, at: number): Promise<string> =>
      `tasks/${(await app.control.listWaiting(query)).tasks[at]?.id}`;
    const limited = await idOf({ queue: 'celery', limitName: 'renderer', limitKey: 'acme' }, 1);
    for (const [view, phrase, total] of [
      ['', '55 tasks wait', 55],
      ['waiting?queue=archive', '3 ahead of it', 3],
      [await idOf({ queue: 'archive', state: 'queued', limit: 60 }, 52), '52 messages ahead', 52],
      [limited, '1 message ahead', 1],
      [limited, '1 of 1 running', 1],
    ] as const) {
      await operator.open(view);
      await operator.follow(new RegExp(`^${phrase}$`, 'u'));
      await page.waitForURL(/counted=/u);
      expect([phrase, await listedIn(page), await page.locator('.shortfall').count()]).toEqual([phrase, total, 0]);
    }
  });

  test('clicking a count in a dialog closes the dialog and lists the tasks', async () => {
    await operator.open('queues');
    await operator.choose('Purge: archive');
    await operator.follow('55 messages', operator.page.getByRole('dialog'));
    await operator.page.getByRole('dialog').waitFor({ state: 'hidden' });
    expect(await listedIn(operator.page)).toBe(55);
  });

  test('a point of a chart opens the tasks of its interval, by a click or from the keyboard', async () => {
    const { page } = operator;
    const plot = page.locator('.card', { hasText: 'Tasks per minute' }).locator('.plot');
    const minutes = (await app.history.counts(60)).filter(({ failed }) => failed > 0);
    const opened = async (): Promise<unknown[]> => {
      await page.waitForURL(/until=/u);
      await operator.moveAway();
      const query = new URLSearchParams(page.url().split('?')[1]);
      const [since = 0, until = 0] = ['since', 'until'].map((end) => Date.parse(query.get(end) ?? ''));
      return [query.get('step'), since, until - since, await listedIn(page)];
    };
    for (const { atMs, failed } of minutes) {
      await operator.open();
      await plot.getByRole('link').press('End');
      const isPicked = async (part: string): Promise<boolean> =>
        ((await plot.getByRole('link').getAttribute('href')) ?? '').includes(part);
      while (!(await isPicked(`since=${encodeURIComponent(new Date(atMs).toISOString())}`)))
        await page.keyboard.press('ArrowLeft');
      while (!(await isPicked('step=FAILURE'))) await page.keyboard.press('ArrowDown');
      await operator.sees(new RegExp(`^Open failed at [\\d:]+: ${failed}(?: so far)?$`, 'u'), plot);
      await page.keyboard.press('Enter');
      expect(await opened()).toEqual(['FAILURE', atMs, 59_999, failed]);
    }
    expect(minutes.reduce((sum, { failed }) => sum + failed, 0)).toBe(6);
    await operator.inspect();

    await operator.open();
    await until('the pointer to pick the latest runs', async () => {
      await operator.moveAway();
      await plot.getByRole('link').focus();
      const dot = await plot.locator('.u-cursor-pt').first().boundingBox();
      await plot.getByRole('link').blur();
      await page.mouse.move(dot?.x ?? 0, dot?.y ?? 0);
      return /^Open \w+ at [\d:]+: [1-9]/u.test(await plot.locator('p').innerText());
    });
    await page.mouse.down();
    await page.mouse.up();
    expect((await opened()).at(-1)).toBe(Number(/counted=(\d+)/u.exec(page.url())?.[1]));
  });

  test('opening a past point of the queue depth chart explains that its tasks cannot be listed', async () => {
    await operator.open('queues/archive');
    await operator.page.getByRole('link', { name: 'the point waiting at' }).press('Home');
    await operator.page.keyboard.press('Enter');
    await operator.sees(/The tasks that waited at .* cannot be listed/u);
    await operator.inspect();
  });

  test("the count of unreadable messages links to them, and words in a queue's name never become links", async () => {
    const queue = '3 tasks wait task_acks_late';
    await send('archive.pack', [1], { queue });
    await app.broker.command('LPUSH', queue, 'not a message', '{}');
    await operator.open(`queues/${encodeURIComponent(queue)}`);
    await operator.follow(/^2$/u, operator.row('Tasks that fill the queue', 'Unreadable messages'));
    await operator.sees('Only messages whose task name cannot be read.');
    expect(await listedIn(operator.page)).toBe(2);
    await operator.open();
    const finding = await operator.condition(queue);
    expect(await finding.getByRole('link').allInnerTexts()).toEqual(['3 tasks wait', 'Open the queue']);
    await app.broker.command('DEL', queue);
  });

  test.each([
    ['runs', 'tasks?step=FAILURE&since=2020-01-01T00:00:00.000Z&counted=9'],
    ['permits', 'permits/ledger?key=a-17&state=reserved'],
    ['running', 'running?worker=celery%40shop-2'],
    ['namesakes', 'workers'],
  ])('the list of %s passes the accessibility check and fits a phone screen', async (_name, fragment) => {
    await operator.open(fragment);
    await operator.page.locator('tbody tr').first().waitFor();
    await operator.inspect();
  });

  test('two workers with one name are shown as two, and a dialog warns that a command reaches both', async () => {
    await operator.open('workers');
    await operator.sees('3 responding workers');
    const row = await operator.row('Workers', 'celery@shop-2').innerText();
    for (const text of ['2 workers have this name', 'Python, thread pid', 'Node.js, async pid', '2 of 6'])
      expect(row).toContain(text);
    await operator.choose('Shut down: celery@shop-2');
    await operator.sees('This reaches the 2 workers that are named celery@shop-2', operator.page.getByRole('dialog'));
    await operator.inspect();
    await operator.page.keyboard.press('Escape');
  });

  test('confirming a dialog without edits sends no request', async () => {
    const { page } = operator;
    const posts: string[] = [];
    page.on('request', (request) => request.method() === 'POST' && posts.push(request.url()));
    await operator.open('workers');
    await operator.act('Resize: celery@shop-1', 'Nothing was changed.', yes);
    await operator.choose('Cancel a queue: celery@shop-2');
    const dialog = page.getByRole('dialog');
    await dialog.locator('[type=submit]').click();
    await dialog.getByRole('combobox').selectOption('spare');
    await operator.sees('No other worker consumes spare.', dialog);
    await page.keyboard.press('Escape');
    await operator.open('queues');
    await operator.act('Change: ledger', 'Nothing was changed.', yes);
    expect(posts).toEqual([]);
  });

  test('a task that replaced itself is found under its own name and that of its replacement', async () => {
    for (const name of ['reports.plan', 'reports.part']) {
      await operator.open(`tasks?name=${name}`);
      await loaded(operator.page);
      await operator.row('Tasks', /success.*reports\.part.*was reports\.plan/su).waitFor();
    }
  });

  test("paging through a limit's waiting tasks neither skips nor repeats one when the first is removed", async () => {
    const query = { limitName: 'renderer', limitKey: 'acme' };
    const all = (await app.control.listWaiting(query)).tasks.map(({ id }) => id);
    const first = await app.control.listWaiting({ ...query, limit: 1 });
    const rest = async (): Promise<unknown[]> =>
      (await app.control.listWaiting({ ...query, cursor: first.nextCursor ?? '' })).tasks.map(({ id }) => id);
    expect([first.tasks[0]?.id, ...(await rest())]).toEqual(all);
    await app.broker.command('LPOP', brokerSettings(app.config, 'read').keys.waitList('celery', 'renderer:acme'));
    expect(await rest()).toEqual(all.slice(1));
  });

  test('the queue filter also suggests queues that appear in no event', async () => {
    await operator.open('waiting');
    await operator.page.locator('datalist option[value="spare"]').waitFor({ state: 'attached' });
  });

  test('the tasks of selected error groups can be rerun together', async () => {
    await operator.open('errors');
    await operator.row('Errors', 'stock.sync').getByRole('checkbox').check();
    await operator
      .row('Errors', /order 104[23]/u)
      .getByRole('checkbox')
      .check();
    await operator.button('Run all again: 3 tasks').click();
    const dialog = operator.page.getByRole('dialog');
    await operator.sees('3 tasks would be sent again.', dialog);
    expect(await dialog.getByRole('link').allInnerTexts()).toEqual(['3 tasks', '3 tasks']);
    await operator.inspect();
    await dialog.locator('[type=submit]').click();
    const href = await operator.page.getByRole('status').getByRole('link', { name: '3 tasks' }).getAttribute('href');
    await operator.open(href?.slice(2));
    await steps('FAILURE', 9);
    expect(await listedIn(operator.page)).toBe(3);
    await operator.inspect();
  });

  test('a list that is shorter than the count that links to it shows a notice with both numbers', async () => {
    await app.broker.command('XTRIM', new HistoryKeys(brokerSettings(app.config, 'read').keys).events, 'MAXLEN', 0);
    await sendEach('mails.send', ['fay@example.com', 'gus@example.com']);
    await steps('SUCCESS', 2);
    await operator.open();
    await operator.follow('Succeeded 9');
    await operator.sees(/This list has 2 of the 9 that were counted\. .*The history reaches back/u);
    await operator.type('Search', 'fay@');
    await operator.sees('1 task in the history');
    expect(await operator.page.locator('.shortfall').count()).toBe(0);
    expect(operator.troubles).toEqual([]);
  });
});
