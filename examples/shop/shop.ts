/** The functions that a web app's routes would call. They import only the types of the tasks. */
import { chain, crontab, RedBeat, taskClient, type Decimal } from 'celeriac';
import { app, sql } from './app.ts';
import { sendOnCommit } from './outbox.ts';
import type { catalog } from './tasks.ts';

export const task = taskClient<typeof catalog>(app);

const TWO_WEEKS_MS = 14 * 86_400_000;

export interface Cart {
  readonly store: string;
  readonly email: string;
  readonly article: string;
  readonly total: Decimal;
}

export interface Order extends Cart {
  readonly id: number;
  /** The ids of the tasks that confirm the order, record the sale and ask for a review. */
  readonly tasks: Readonly<Record<'confirmation' | 'sale' | 'review', string>>;
}

/** Stores an order and its tasks in one transaction. It works even while Redis is unavailable. */
export function placeOrder(cart: Cart): Promise<Order> {
  return sql.begin(async (tx) => {
    const row = { ...cart, total: cart.total.toString() };
    const [{ id }] = await tx<[{ id: number }]>`INSERT INTO orders ${tx(row)} RETURNING id`;
    const fulfil = chain(
      task('payments.capture').si(id, cart.total),
      task('shipping.book').si(id),
      task('mails.confirm').s(id),
    );
    const eta = new Date(Date.now() + TWO_WEEKS_MS);
    const tasks = {
      confirmation: await sendOnCommit(tx, fulfil),
      sale: await sendOnCommit(tx, task('analytics.record_sale').si(id, new Date())),
      review: await sendOnCommit(tx, task('mails.ask_for_review').si(id).set({ eta })),
    };
    await tx`UPDATE orders SET review_task_id = ${tasks.review} WHERE id = ${id}`;
    return { ...cart, id, tasks };
  });
}

/** Moves the request for a review forward when the parcel has arrived. Returns false if no such task is waiting. */
export async function askForReviewIn(orderId: number, seconds: number): Promise<boolean> {
  const [order] = await sql<{ review_task_id: string }[]>`SELECT review_task_id FROM orders WHERE id = ${orderId}`;
  return order !== undefined && (await app.control.reschedule(order.review_task_id, { countdown: seconds })) !== null;
}

/** Schedules a store's report for the last evening of each month, in its own time zone. */
export async function openStore(store: string, timezone: string): Promise<void> {
  const redbeat = new RedBeat(app);
  const schedule = crontab({ minute: 0, hour: 20, dayOfMonth: 'L', timezone });
  await redbeat
    .save({ name: `monthly sales ${store}`, task: 'reports.monthly_sales', schedule, args: [store, timezone] })
    .finally(() => redbeat.close());
}
