/** Invented stores and customers, who place orders. */
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Decimal } from 'celeriac';
import { placeOrder, type Order } from './shop.ts';

export const STORES = { amsterdam: 'Europe/Amsterdam', toronto: 'America/Toronto', kyoto: 'Asia/Tokyo' };

const CUSTOMERS = ['amara.okafor', 'jonas.weber', 'mei.tanaka', 'lucia.romero', 'noah.tremblay', 'sanne.devries'];
const PRICES = {
  'Espresso beans 1 kg': '27.50',
  'Hand grinder': '89.00',
  'Gooseneck kettle': '64.90',
  'Paper filters': '6.40',
  'Stoneware mug': '18.00',
};

const pick = <Item>(items: readonly Item[]): Item => items[randomInt(items.length)] as Item;

/** Places orders at random intervals, `perSecond` on average. The carrier keeps up with only a few a second. */
export async function placeOrders(count: number, perSecond: number): Promise<Order[]> {
  const orders: Order[] = [];
  while (orders.length < count) {
    const [article, price] = pick(Object.entries(PRICES));
    const email = `${pick(CUSTOMERS)}@example.org`;
    orders.push(await placeOrder({ store: pick(Object.keys(STORES)), email, article, total: new Decimal(price) }));
    await sleep((Math.random() * 2000) / perSecond);
  }
  return orders;
}
