/** The console with scoped tasks, with tasks that are rescheduled, and on a Redis that is full. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import { hasChromium, Operator, yes } from '../../support/console.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { untilRecording } from '../../support/history.ts';
import { launch, startWorker } from '../../support/processes.ts';
import { freePort } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const shop = join(root, 'test', 'fixtures', 'apps', 'console.mjs');
/** Without kept failures, a rerun has only the stored result, as after a failure on a Python worker. */
const settings = { celeriacScopeHeaders: ['tenant'], celeriacKeepFailed: false, resultExtended: true };

(hasChromium ? describe : describe.skip)('operating from the console', () => {
  const redis = useRedis();
  let app: Celeriac;
  let operator: Operator;

  beforeAll(async () => {
    const [broker, port] = [redis.freshDb(), String(await freePort())];
    app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker, ...settings }));
    const manager = [join(root, 'dist', 'cli', 'main.js'), 'manager', '--open-access', '--port', port];
    const env = { CELERY_BROKER_URL: broker, CELERY_RESULT_BACKEND: broker, CELERIAC_SCOPE_HEADERS: '["tenant"]' };
    [operator] = await Promise.all([
      Operator.start(`http://127.0.0.1:${port}`),
      launch(process.execPath, manager, env, /manager ready/u),
      startWorker({ broker }, { app: shop, args: ['-E'], settings }),
    ]);
    await untilRecording(app);
  });

  const scheduled = async () => (await app.control.listWaiting({ state: 'scheduled' })).tasks;

  test('an admin sends a task in a scope, moves it to another time, and then runs it now', async () => {
    const { page } = operator;
    await operator.open('statistics/mails.send');
    await operator.act('Send a task', /^Sent mails\.send/u, async (dialog) => {
      await dialog.getByLabel('Positional').fill('["ann"]');
      await dialog.getByLabel('Delay').fill('3600');
      await dialog.getByLabel('Scope header tenant').fill('acme');
    });
    const id = page.url().split('/').at(-1) ?? '';
    await until('the task to be parked', async () => (await scheduled())[0]?.canStart === true);
    await operator.open('waiting');
    await operator.row('Waiting tasks', 'tenant: acme').waitFor();
    await operator.act('Reschedule', 'Mar 5 2099 14:07:00', (dialog) =>
      dialog.getByLabel('New time').fill('2099-03-05T14:07'),
    );
    expect((await scheduled()).map((task) => [task.id, task.eta?.getTime()])).toEqual([
      [id, Date.parse('2099-03-05T14:07')],
    ]);
    await operator.open(`tasks/${id}`);
    await operator.sees('tenant: acme', page.locator('.page-head'));
    await operator.act('Run now', /now/u, yes);
    expect(await app.asyncResult(id).get({ timeout: 60 })).toBe('sent to ann');
  });

  test('a rerun from a stored result asks for the scope, and warns before it sends', async () => {
    const { id } = await app.withScope({ tenant: 42 }, () => app.sendTask('accounts.close'));
    await until('its failure', async () => (await app.history.get(id))?.state === 'FAILURE');
    await operator.open(`tasks/${id}`);
    await operator.act('Run again', '1 task sent again.', async (dialog) => {
      await operator.sees('Give its scope (tenant)', dialog);
      await dialog.locator('[type=submit]:disabled').waitFor();
      await dialog.getByLabel('Keyword arguments').fill('{"confirmed": true}');
      await dialog.getByLabel('Scope header tenant').pressSequentially('42');
      await operator.sees('its other custom headers are lost', dialog);
      await operator.inspect();
    });
    expect(await app.asyncResult(id).get({ timeout: 60 })).toBe(42);
  });

  test('on a full Redis, every view loads and its first line names the cause', async () => {
    const { page } = operator;
    const setLimit = (bytes: number) => app.broker.command('CONFIG', 'SET', 'maxmemory', bytes);
    await app.broker.command('SETRANGE', 'cache', 30_000_000, 'x');
    await setLimit(25 * 2 ** 20);
    onCleanup(() => setLimit(0));
    const failed: string[] = [];
    page.on('response', (response) => response.status() >= 500 && failed.push(response.url()));
    await operator.open();
    await operator.sees('of 25 MiB');
    for (const view of await page.getByRole('navigation').getByRole('link').all()) {
      await view.click();
      await view.and(page.locator('[aria-current]')).waitFor();
      await page.locator('.loading').first().waitFor({ state: 'hidden' });
      expect(await page.locator('main').innerText()).toMatch(/^Redis is out of memory.*maxmemory/u);
    }
    expect(failed).toEqual([]);
    await operator.open();
    await operator.inspect();
    await setLimit(0);
    await operator.open('?minutes=15');
    await page.getByText('Redis is out of memory').waitFor({ state: 'hidden' });
    expect(operator.troubles).toEqual([]);
  });
});
