/** Keeps the shop busy until it is stopped. `npm run screenshots` runs it for the pictures in the manual. */
import { openStore, task } from './shop.ts';
import { placeOrders, STORES } from './traffic.ts';

for (const [store, timezone] of Object.entries(STORES)) await openStore(store, timezone);
console.log('ready');

for (;;) {
  for (const [store, timezone] of Object.entries(STORES)) {
    const perSecond = 1.5 - 0.5 * Math.cos(process.uptime() / 100);
    await placeOrders(40, perSecond);
    await task('reports.monthly_sales').delay(store, timezone);
  }
}
