/** Stand-ins for the clients of a bank and a mail server. Each refuses a few orders, and the same ones on every attempt. */
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';

export class CardDeclined extends Error {}
export class MailRejected extends Error {}

export async function chargeCard(orderId: number): Promise<void> {
  await sleep(randomInt(150, 600));
  if (orderId % 31 === 0) throw new CardDeclined(`order ${orderId}: insufficient funds`);
}

export async function refundCard(orderId: number): Promise<string> {
  await sleep(randomInt(150, 600));
  if (orderId % 29 === 0) throw new CardDeclined(`order ${orderId}: the card has been closed`);
  return `receipt ${orderId}`;
}

export async function sendMail(orderId: number): Promise<void> {
  await sleep(randomInt(30, 150));
  if (orderId % 97 === 0) throw new MailRejected('550 mailbox unavailable');
}
