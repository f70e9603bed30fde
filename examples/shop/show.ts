/** Places orders and prints what becomes of them. The variables ORDERS and ORDERS_PER_SECOND set the traffic. */
import { JobManager } from 'celeriac';
import { app, sql } from './app.ts';
import { askForReviewIn, openStore, task } from './shop.ts';
import { placeOrders, STORES } from './traffic.ts';

const { ORDERS = 12, ORDERS_PER_SECOND = 10 } = process.env;
/** Returns a task's result, or its error if it has failed. */
const resultOf = async (id: string): Promise<string> =>
  String(await app.asyncResult<string | Error>(id).get({ timeout: 120, propagate: false }));

for (const [store, timezone] of Object.entries(STORES)) await openStore(store, timezone);

const orders = await placeOrders(Number(ORDERS), Number(ORDERS_PER_SECOND));
for (const { id, article, tasks } of orders) {
  console.log(`Order ${id}  ${article.padEnd(20)} ${await resultOf(tasks.confirmation)}`);
  await app.asyncResult(tasks.sale).get({ timeout: 120 });
}

const [{ sales, inserts }] = await sql<[{ sales: string; inserts: string }]>`
  SELECT count(*) AS sales, count(DISTINCT recorded_at) AS inserts FROM sales`;
console.log(`\n${sales} sales were recorded by ${inserts} INSERTs.`);

const [first] = orders;
if (first !== undefined && (await askForReviewIn(first.id, 0)))
  console.log(
    `Order ${first.id} has arrived, so this mail left two weeks early: ${await resultOf(first.tasks.review)}`,
  );

if (first !== undefined) {
  const manager = new JobManager(app);
  const id = await manager.createJob('payments.refund', { args: [first.id] });
  for await (const { waiting } of manager.events(id)) if (waiting != null) break;
  console.log(`\nThe refund of order ${first.id} waits for approval.`);
  await manager.sendToJob(id, 'approval', true);
  console.log(`A manager has approved it: ${await resultOf(id)}`);
  await manager.close();
}

console.log('\nEach store gets its report at 20:00 on the last day of the month. So far:');
for (const [store, timezone] of Object.entries(STORES)) {
  const report = await (await task('reports.monthly_sales').delay(store, timezone)).get({ timeout: 120 });
  console.log(`  ${store.padEnd(10)} ${timezone.padEnd(17)} ${report.orders} orders, EUR ${report.revenue}`);
}

await Promise.all([app.close(), sql.end()]);
