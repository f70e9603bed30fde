/**
 * Flower's pages in a real browser: they show the worker and its tasks, and each button does what it says. Runs where a
 * Chromium is on the PATH (Debian's package `chromium`) and is counted as skipped elsewhere; flower.test.ts needs none.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { chromium, type Browser, type Page } from 'playwright-core';
import { Celeriac } from '../../../src/app/app.ts';
import { executablePath } from '../../support/chromium.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startWithFlower, type WatchedWorker } from '../../support/flower.ts';
import { until } from '../../support/until.ts';

const inBrowser = executablePath === undefined ? describe.skip : describe;

inBrowser('in a browser (skipped where there is no Chromium on the PATH)', () => {
  const redis = useRedis();
  let app: Celeriac;
  let watched: WatchedWorker;
  let browser: Browser;
  let page: Page;
  const troubles: string[] = [];

  beforeAll(async () => {
    const broker = redis.freshDb();
    app = autoClose(new Celeriac('watched', { brokerUrl: broker, resultBackend: broker }));
    watched = await startWithFlower(app, broker);
    // Chromium needs --no-sandbox to run as root. It only loads Flower here.
    browser = autoClose(await chromium.launch({ executablePath: executablePath ?? '', args: ['--no-sandbox'] }));
    page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    page.on('pageerror', ({ message }) => troubles.push(message));
  });

  const open = (path: string): Promise<unknown> => page.goto(watched.base + path);
  /** Reloads a page until it contains the text, because Flower's state lags behind. */
  const shows = (path: string, text: string): Promise<void> =>
    until(`${path} shows ${text}`, async () => {
      await open(path);
      return (await page.locator('body').innerText()).includes(text);
    });

  /** Clicks a button, and returns the text of Flower's notification. */
  async function press(id: string): Promise<string> {
    await page.locator(`[id="${id}"]`).click();
    const notice = page.locator('.toast').last();
    const text = (await notice.innerText()).trim();
    await notice.getByRole('button').click();
    await notice.waitFor({ state: 'detached' });
    return text;
  }
  const chooseAction = async (id: string): Promise<string> => {
    await page.getByRole('button', { name: 'Actions' }).click();
    return press(id);
  };

  test('Flower lists the worker and its tasks', async () => {
    const done = await app.sendTask('tasks.add', { args: [2, 3] });
    const failed = await app.sendTask('tasks.fail', { args: ['no ☃'] });
    await failed.get({ timeout: 60, propagate: false });
    await open('/');
    await page.getByRole('row', { name: new RegExp(`${watched.node} Online`, 'u') }).waitFor();
    // The list is loaded only once, and the events may arrive after the results.
    for (const { id } of [done, failed]) {
      await until('Flower knows its end', async () => {
        return /"state": "(?:SUCCESS|FAILURE)"/u.test(
          await (await fetch(`${watched.base}/api/task/info/${id}`)).text(),
        );
      });
    }
    await open('/tasks');
    await page.getByRole('row', { name: new RegExp(`tasks.add ${done.id} SUCCESS`, 'u') }).waitFor();
    await page.getByRole('row', { name: new RegExp(`tasks.fail ${failed.id} FAILURE`, 'u') }).waitFor();
    await open(`/task/${failed.id}`);
    expect(await page.locator('body').innerText()).toContain("ValueError('no ☃')");
  });

  test("Flower's worker page shows its tabs, and their buttons control the worker", async () => {
    const { node } = watched;
    await open(`/worker/${node}`);
    expect(await press('worker-pool-grow')).toBe(`Growing '${node}' worker's pool by 1`);
    expect(await press('worker-pool-shrink')).toBe(`Shrinking '${node}' worker's pool by 1`);
    await page.locator('#min-autoscale').fill('1');
    await page.locator('#max-autoscale').fill('4');
    expect(await press('worker-pool-autoscale')).toContain('Autoscale not enabled');

    await page.getByRole('tab', { name: 'Queues' }).click();
    await page.locator('#add-consumer-name').fill('extra');
    expect(await press('worker-add-consumer')).toBe('add consumer extra');
    expect(await chooseAction('worker-refresh')).toBe('Successfully refreshed');
    await page.reload();
    await page.getByRole('tab', { name: 'Queues' }).click();
    expect(await press('worker-cancel-consumer-extra')).toBe('no longer consuming from extra');

    await page.getByRole('tab', { name: 'Limits' }).click();
    await page.getByLabel('Rate limit for tasks.echo').fill('9');
    expect(await press('task-rate-limit-tasks.echo')).toBe('new rate limit set successfully');
    await page.getByLabel('Timeout for tasks.echo').fill('50');
    expect(await press('task-timeout-soft-tasks.echo')).toBe('time limits set successfully');
    expect(await press('task-timeout-hard-tasks.echo')).toBe('time limits set successfully');

    for (const [tab, text] of [
      ['Broker', 'redis'],
      ['Tasks', 'tasks.fail'],
      ['Config', 'worker_pool_restarts'],
      ['System', 'utime'],
      ['Other', 'uptime'],
    ] as const) {
      await page.getByRole('tab', { name: tab }).click();
      await page.locator('.tab-pane.active', { hasText: new RegExp(text, 'iu') }).waitFor();
    }
    expect(await chooseAction('worker-refresh-all')).toBe('Refreshed All Workers');
    expect(await chooseAction('worker-pool-restart')).toBe(`Restarting '${node}' worker's pool`);
  });

  test("Flower's task page terminates a running task and revokes a scheduled one", async () => {
    const running = await app.sendTask('tasks.sleep', { args: [600] });
    const later = await app.sendTask('tasks.add', { args: [1, 1], countdown: 600 });
    for (const [{ id }, state, button] of [
      [running, 'STARTED', 'task-terminate'],
      [later, 'RECEIVED', 'task-revoke'],
    ] as const) {
      await until('Flower knows it', async () => (await fetch(`${watched.base}/task/${id}`)).ok);
      await shows(`/task/${id}`, state);
      expect(await press(button)).toBe(`Revoked '${id}'`);
    }
    await until('both are revoked', async () =>
      (await Promise.all([running.state(), later.state()])).every((state) => state === 'REVOKED'),
    );
  });

  test("Flower's shutdown button stops the worker, and no page had a script error", async () => {
    await open(`/worker/${watched.node}`);
    expect(await chooseAction('worker-shutdown')).toBe('Shutting down!');
    await until('it has ended', () => watched.worker.child.exitCode === 0);
    await open('/');
    await page.getByRole('row', { name: new RegExp(`${watched.node} Offline`, 'u') }).waitFor();
    expect(troubles).toEqual([]);
  });
});
