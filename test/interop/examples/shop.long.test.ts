/** Runs the shop example with PostgreSQL, as a reader does and while its processes are killed. */
import { describe, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import postgres from 'postgres';
import { Celeriac, RedBeat } from 'celeriac';
import { sendOnCommit } from '../../../examples/shop/outbox.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { launch, startWorker, type RunningWorker } from '../../support/processes.ts';
import { freePort } from '../../support/redis.ts';
import { keptLog, script } from '../../support/scripts.ts';
import { until } from '../../support/until.ts';
import { usageWarnings } from '../../support/usage-warnings.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const shop = join(root, 'examples', 'shop');
const server = useRedis();

test('the Recipes page prints the outbox of the example', () => {
  expect(readFileSync(join(root, 'docs/write/recipes.md'), 'utf8')).toContain(
    readFileSync(join(shop, 'outbox.ts'), 'utf8'),
  );
});

test('npm run example confirms each order, sends a rescheduled mail, and waits for an approval', async () => {
  const words = ['scripts/example/main.mjs', 'shop', '--once', '--no-build'];
  const env = { ...process.env, NODE_OPTIONS: '', CELERIAC_REDIS_URL: server.url };
  const { stdout } = await promisify(execFile)(process.execPath, words, { cwd: root, env });
  expect(stdout.match(/is on its way/gu)).toHaveLength(12);
  expect(stdout).toContain('two weeks early: How was your order?');
  expect(stdout).toContain('A manager has approved it: refunded');
}, 300_000);

describe('with kills', () => {
  const redis = useRedis();

  test('each committed order is paid, shipped and confirmed once, although the relay and the worker are killed', async () => {
    const { startDatabase } = await script('bootstrap/databases');
    const database = await autoClose(
      await startDatabase('postgresql', { port: await freePort(), log: keptLog() }),
    ).create('shop');
    const sql = postgres(database, { connection: { search_path: 'celeriac_shop' } });
    onCleanup(() => sql.end({ timeout: 0 }));
    const broker = redis.freshDb();
    const app = autoClose(new Celeriac('test', { brokerUrl: broker, resultBackend: broker }));
    const env: NodeJS.ProcessEnv = {
      NODE_OPTIONS: '',
      DATABASE_URL: database,
      CELERY_BROKER_URL: broker,
      CELERY_RESULT_BACKEND: broker,
      CELERIAC_LEASE_SECONDS: '3',
      CELERIAC_RECOVERY_INTERVAL: '0.5',
      ORDERS: '6',
    };
    const start = (file: string, ready: RegExp | null = /ready/u) =>
      launch(process.execPath, [join(shop, file)], env, ready);
    const work = () =>
      startWorker(
        { broker },
        { app: join(shop, 'tasks.ts'), env, args: ['-Q', 'payments,shipping,mails,analytics,bulk'] },
      );
    const count = async (table: string) => (await sql`SELECT FROM ${sql(table)}`).count;
    const { askRedis } = await script('bootstrap/redis/resp');
    const queuedPayments = async () =>
      (
        await askRedis(broker, [
          ['SELECT', new URL(broker).pathname.slice(1)],
          ['LLEN', 'payments'],
        ])
      )[1];
    /** Starts a process, and kills it when it first tries to write to the table. */
    const killAtWrite = (table: string, begin: () => Promise<RunningWorker>) =>
      sql.begin(async (tx) => {
        await tx`LOCK TABLE ${tx(table)} IN SHARE MODE`;
        const victim = await begin();
        const writers = () =>
          sql`pg_locks WHERE relation = to_regclass(${table}) AND mode = 'RowExclusiveLock' AND NOT granted`;
        await until(`a write to ${table}`, async () => (await sql`SELECT FROM ${writers()}`).count > 0);
        await victim.kill();
        // PostgreSQL would still carry out the waiting statements.
        await sql`SELECT pg_terminate_backend(pid) FROM ${writers()}`;
        return victim;
      });

    await sql.file(join(shop, 'schema.sql'));
    await sql`INSERT INTO outbox (call) VALUES ('{}')`;
    const rolledBack = sql.begin(async (tx) => {
      await sendOnCommit(tx, app.signature('payments.capture', { args: [1, 1] }));
      throw new Error('out of stock');
    });
    await expect(rolledBack).rejects.toThrow('out of stock');
    const show = await start('show.ts', null);
    env['CARRIER_URL'] = /http\S+/u.exec((await start('carrier.ts')).output())?.[0];
    await until('all orders', async () => (await count('orders')) === 6);

    // The relay dies after it has sent the calls, and the worker after the carrier has booked a parcel.
    await killAtWrite('outbox', async () => {
      const relay = await start('relay.ts');
      await until('the first send of each payment', async () => (await queuedPayments()) === 6);
      return relay;
    });
    expect(await count('outbox')).toBe(1 + 6 * 3);
    await start('relay.ts');
    await until('an outbox with only the invalid call', async () => (await count('outbox')) === 1);
    expect(await queuedPayments()).toBe(12);
    const workers = [await killAtWrite('shipments', work), await work()];
    const log = () => workers.map((worker) => worker.output()).join('');
    const idsOf = (task: string) => log().match(new RegExp(`${task}\\[\\S+\\] succeeded`, 'gu')) ?? [];

    expect([await show.ended, show.output()]).toEqual([0, expect.stringContaining('How was your order?')]);
    await until('both copies of each chain', () => idsOf('mails.confirm').length >= 12);
    for (const task of ['payments.capture', 'shipping.book', 'mails.confirm'])
      expect(new Set(idsOf(task)).size).toBe(6);
    expect(usageWarnings(log())).toEqual([]);
    expect(log()).toMatch(/shipping\.book\S+ retry: .*\(snoozed\)/u);
    expect(await Promise.all(['payments', 'shipments', 'sales', 'mails'].map(count))).toEqual([6, 6, 6, 7]);
    expect(await sql`SELECT id FROM orders JOIN payments ON id = order_id AND amount = total`).toHaveLength(6);
    expect([...(await sql`SELECT error FROM outbox`)]).toEqual([
      { error: expect.stringContaining('must name its task') },
    ]);
    expect(await autoClose(new RedBeat(app)).list()).toHaveLength(3);
  }, 300_000);
});
