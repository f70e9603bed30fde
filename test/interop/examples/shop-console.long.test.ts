/** In the shop example, each role finds the refunds that wait, and an admin approves, follows and reads them. */
import { afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import postgres from 'postgres';
import { hasChromium, Operator } from '../../support/console.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { API_KEYS, startJobApi, type JobApi } from '../../support/job-api.ts';
import { startPythonWorker, startWorker } from '../../support/processes.ts';
import { freePort } from '../../support/redis.ts';
import { keptLog, script } from '../../support/scripts.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const shop = join(import.meta.dirname, '..', '..', '..', 'examples', 'shop');
/** The refunds by their job ids, with the order and the owner of each. The bank refuses to pay order 29 back. */
const REFUNDS = { paid: [1, 'alice'], refused: [2, 'bob'], closed: [29, 'alice'], open: [3, 'alice'] } as const;

(hasChromium ? describe : describe.skip)("the shop's refunds in the console", () => {
  const redis = useRedis();
  let api: JobApi;
  let operator: Operator;

  beforeAll(async () => {
    const { startDatabase } = await script('bootstrap/databases');
    const server = autoClose(await startDatabase('postgresql', { port: await freePort(), log: keptLog() }));
    const database = await server.create('shop');
    const sql = postgres(database, { connection: { search_path: 'celeriac_shop' } });
    onCleanup(() => sql.end({ timeout: 0 }));
    await sql.file(join(shop, 'schema.sql'));

    const broker = redis.freshDb();
    api = await startJobApi(broker, { celeriacManagerRateLimit: 0 }, (app) => {
      app.task('stock.count', { bind: true, job: true }, (task) =>
        task.call('count', app.signature('tasks.fail', { args: ['<b>no such shelf</b>'] }).set({ queue: 'python' })),
      );
      app.task('stock.order', { bind: true, job: true }, async (task) => {
        await task.waitFor('veto', { timeout: 0.01, default: false });
        await Promise.all([task.sleep('delivery', 86_400), task.waitFor('receipt')]);
      });
      app.task('stock.remind', { bind: true, job: true }, (task) => task.sleep('a week', 7 * 86_400));
    });
    const env = { NODE_OPTIONS: '', DATABASE_URL: database, CELERY_BROKER_URL: broker, CELERY_RESULT_BACKEND: broker };
    [operator] = await Promise.all([
      Operator.start(api.server.url),
      startWorker({ broker }, { app: join(shop, 'tasks.ts'), env, args: ['-Q', 'payments'] }),
      startPythonWorker({ broker }, { args: ['-P', 'solo', '-Q', 'python'] }),
      testWorker(api.app).start(),
    ]);
    for (const [jobId, [id, userId]] of Object.entries(REFUNDS)) {
      await sql`INSERT INTO orders OVERRIDING SYSTEM VALUE
        VALUES (${id}, 'kyoto', 'mei.tanaka@example.org', 'Hand grinder', 89)`;
      await api.manager.createJob('payments.refund', { jobId, userId, args: [id], queue: 'payments' });
    }
    await api.manager.createJob('stock.remind', { userId: 'alice' });
    await api.manager.createJob('stock.count', { jobId: 'python', userId: 'alice' });
    await until('the waits', async () => (await api.manager.listJobs()).jobs.filter((job) => job.waiting).length === 5);
  }, 240_000);

  afterEach(() => expect(operator.troubles).toEqual([]));

  async function logIn(user: keyof typeof API_KEYS): Promise<void> {
    await operator.open('jobs');
    await operator.page.evaluate('sessionStorage.clear()');
    await operator.page.reload();
    await operator.type('API key or token', API_KEYS[user].key);
    await operator.sees('Log out');
  }

  const rowsAre = (count: number): Promise<void> =>
    until(`${count} jobs`, async () => (await operator.table('Jobs').locator('tbody tr').count()) === count);
  const step = (name: string) => operator.row('Steps', new RegExp(`^${name}`, 'u'));
  const statusIs = (status: string): Promise<void> => operator.sees(status, operator.page.locator('.page-status'));
  const send = (choice: string): Promise<void> =>
    operator.act('Send a value', 'has received the value for step "approval"', (dialog) =>
      dialog.getByLabel(choice, { exact: true }).check(),
    );

  test.each([
    ['root', 4],
    ['vera', 4],
    ['alice', 3],
  ] as const)('%s finds %i approvals among the waiting jobs', async (user, count) => {
    await logIn(user);
    await operator.page.getByLabel('Waits for').selectOption('a time');
    await rowsAre(1);
    await operator.sees('Sleeps in step "a week"');
    await operator.type('Waiting step', 'approval');
    await operator.sees('No jobs match these filters.');
    await operator.page.getByLabel('Waits for').selectOption('a value');
    await rowsAre(count);
    await operator.sees(/^[[(]\d+,?[\])]$/u, operator.row('Jobs', 'paid'));
    if (user === 'root') await operator.inspect();
  });

  test('an admin reads an order, approves its refund, and follows the payment there and back', async () => {
    await logIn('root');
    await operator.open('jobs/paid');
    await operator.sees('{"article": "Hand grinder"', step('ask'));
    await operator.button('More: ask').click();
    await operator.sees('mei.tanaka@example.org', step('ask'));
    await operator.inspect();
    await send('true');
    await statusIs('completed');
    await step('approval').getByText('completed').waitFor();
    expect(await operator.table('Steps').innerText()).not.toContain('Hand grinder');
    const audit = await api.app.broker.command('XREVRANGE', 'celeriac:audit', '+', '-', 'COUNT', 1);
    expect((audit as unknown[]).flat(2)).toEqual(expect.arrayContaining(['root', 'send', 'paid', 'approval: true']));

    await operator.follow(/^job /u, step('pay'));
    await operator.sees('receipt 1');
    await operator.follow('job paid');
    await operator.sees('refunded');
    await operator.inspect();
  });

  test('a default is not shown as an answer, and a wait for a value is named before a sleep', async () => {
    await operator.open(`jobs/${await api.manager.createJob('stock.order')}`);
    await operator.sees('Waits for a value in step "receipt". Another step waits too.');
    await operator.sees('timed out, with the default false', step('veto'));
    await operator.inspect();
  });

  test('a value is sent only after its confirmation, and only if it is JSON', async () => {
    await operator.open('jobs/refused');
    await operator.choose('Send a value');
    await operator.page.getByLabel('true', { exact: true }).check();
    await operator.button('Back').click();
    await send('false');
    await operator.sees('refused', operator.page.locator('.facts > div').filter({ hasText: 'Result' }));

    await operator.open('jobs/closed');
    await operator.act('Send a value', 'has received', async (dialog) => {
      await dialog.getByLabel('other JSON').check();
      await dialog.getByLabel('Value, as JSON').fill('yes');
      await dialog.locator('[type=submit]').click();
      await operator.sees('Nothing was sent: value is not JSON', dialog);
      await dialog.getByLabel('Value, as JSON').fill('{"by": "ann", "token": "hunter2"}');
      await operator.inspect();
    });
    await statusIs('failed');
    await operator.sees('received {"by": "ann", "token": "********"}', step('approval'));
    await operator.sees('at refundCard', operator.table('Steps'));
    await operator.inspect();
  });

  test.each(['root', 'vera', 'alice'] as const)(
    "%s sees the error and traceback of a step's child, in either language",
    async (user) => {
      await logIn(user);
      await operator.open('jobs/closed');
      await operator.sees('It failed in step "pay".');
      await operator.sees(/^CardDeclined: order 29: the card has been closed$/u, step('pay'));
      await operator.sees('at refundCard', operator.table('Steps'));
      await operator.follow(/^job /u, step('pay'));
      await operator.follow('job closed');
      await step('approval').waitFor();

      await operator.open('jobs/python');
      await operator.sees('ValueError: <b>no such shelf</b>', step('count'));
      await operator.sees('raise ValueError(message)', operator.table('Steps'));
      // The child is a plain task, for which the role `user` has no page.
      expect(await step('count').locator('a[href^="#/tasks/"]').count()).toBe(user === 'alice' ? 0 : 1);
      if (user === 'alice') await operator.inspect();
    },
  );

  test.each(['vera', 'alice'] as const)('%s can neither send a value nor read a result', async (user) => {
    await logIn(user);
    await operator.open('jobs/open');
    await step('approval').getByText('waiting').waitFor();
    await operator.sees('asking for approval');
    expect(await operator.action('Send a value').count()).toBe(0);
    expect(await operator.page.locator('main').innerText()).not.toMatch(/Hand grinder|Show result/u);
  });
});
