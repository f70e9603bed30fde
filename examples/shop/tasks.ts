/** The worker's tasks. Each can run twice without harm, because both the relay and the worker repeat work after a crash. */
import { taskCatalog, TimeoutError, type Decimal } from 'celeriac';
import { app, sql } from './app.ts';
import { CardDeclined, chargeCard, MailRejected, refundCard, sendMail } from './providers.ts';

export { app };

class AddressUnknown extends Error {}

// A retry cannot help with these errors, so they fail the task and end its chain.
const permanent = [CardDeclined, AddressUnknown, MailRejected];
const retried = { autoretryFor: [Error], dontAutoretryFor: permanent, retryBackoff: true, maxRetries: 10 };

const capture = app.task('payments.capture', retried, async (orderId: number, amount: Decimal) => {
  await chargeCard(orderId);
  await sql`INSERT INTO payments VALUES (${orderId}, ${amount.toString()}) ON CONFLICT DO NOTHING`;
});

const payBack = app.task('payments.pay_back', { ...retried, job: true }, async (orderId: number) => {
  const receipt = await refundCard(orderId);
  await sql`INSERT INTO refunds VALUES (${orderId}) ON CONFLICT DO NOTHING`;
  return receipt;
});

/** Waits up to three days for a manager's decision. Meanwhile the job uses no slot, and survives deploys. */
const refund = app.job('payments.refund', async (task, orderId: number) => {
  // The console shows this step's result to the manager who decides.
  await task.step('ask', async () => {
    const [order] = await sql`SELECT article, total, email FROM orders WHERE id = ${orderId}`;
    task.log.info(`asking for approval to refund order ${orderId}`);
    return order;
  });
  try {
    if (!(await task.waitFor<boolean>('approval', { timeout: 3 * 86_400 }))) return 'refused';
  } catch (error) {
    if (error instanceof TimeoutError) return 'not decided in time';
    throw error;
  }
  await task.call('pay', payBack.s(orderId));
  return 'refunded';
});

const book = app.task(
  'shipping.book',
  { ...retried, bind: true, softTimeLimit: 30, limits: { rate: '20/s' } },
  async (task, orderId: number) => {
    const response = await fetch(new URL(`/parcels/${orderId}`, process.env['CARRIER_URL']), {
      method: 'PUT',
      signal: task.signal,
    });
    const tracking = await response.text();
    // A busy carrier is no failure: use up no retry, and hold back the other bookings too.
    if (response.status === 429)
      throw task.snooze(Number(response.headers.get('Retry-After')) || 60, { postponeLimit: true });
    if (response.status === 422) throw new AddressUnknown(`order ${orderId}: no such address`);
    if (!response.ok) throw new Error(`the carrier answered ${response.status}`);
    await sql`INSERT INTO shipments VALUES (${orderId}, ${tracking}) ON CONFLICT DO NOTHING`;
    return tracking;
  },
);

async function mail(orderId: number, subject: string): Promise<string> {
  await sendMail(orderId);
  await sql`INSERT INTO mails VALUES (${orderId}, ${subject}) ON CONFLICT DO NOTHING`;
  return subject;
}

const confirm = app.task('mails.confirm', retried, (tracking: string, orderId: number) =>
  mail(orderId, `Parcel ${tracking} is on its way`),
);

const askForReview = app.task('mails.ask_for_review', retried, async (orderId: number) => {
  const shipped = await sql`SELECT FROM shipments WHERE order_id = ${orderId}`;
  return shipped.count === 0 ? null : mail(orderId, 'How was your order?');
});

/** One INSERT serves up to 20 calls. */
const recordSale = app.batch(
  'analytics.record_sale',
  { ...retried, size: 20, wait: 0.5, params: ['orderId', 'soldAt'] },
  async (calls: [orderId: number, soldAt: Date][]) => {
    const rows = calls.map(([orderId, soldAt]) => ({ order_id: orderId, sold_at: soldAt }));
    await sql`INSERT INTO sales ${sql(rows)} ON CONFLICT DO NOTHING`;
  },
);

/** Reports go to the queue `bulk`, which gets only two of the worker's slots. */
const monthlySales = app.task('reports.monthly_sales', retried, async (store: string, timezone: string) => {
  const [report] = await sql<[{ orders: number; revenue: string }]>`
    SELECT count(*)::integer AS orders, coalesce(sum(total), 0) AS revenue
    FROM sales JOIN payments USING (order_id) JOIN orders ON id = order_id
    WHERE store = ${store} AND sold_at >= date_trunc('month', now(), ${timezone})`;
  return report;
});

export const catalog = taskCatalog({
  'payments.capture': capture,
  'payments.refund': refund,
  'shipping.book': book,
  'mails.confirm': confirm,
  'mails.ask_for_review': askForReview,
  'analytics.record_sale': recordSale,
  'reports.monthly_sales': monthlySales,
});
