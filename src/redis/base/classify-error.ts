/** Tells Redis' refusals from a connection's trouble, and those that heal by waiting from those that do not. */
import { BrokerConnectionError, RedisReplyError } from '../../errors.ts';
import { wordOf } from './errors.ts';

/** The server is up but can't write now: full, a replica after a failover, loading, failing to save, busy. */
const HEALING = new Set([
  'OOM',
  'READONLY',
  'LOADING',
  'MISCONF',
  'NOREPLICAS',
  'MASTERDOWN',
  'CLUSTERDOWN',
  'TRYAGAIN',
  'BUSY',
]);

const RIGHTS = new Set(['NOPERM', 'NOAUTH']);

/** Whether an error reply, or the text of one that a script passes on, goes away by itself or by an operator's hand. */
export function heals(reply: string): boolean {
  return HEALING.has(wordOf(reply));
}

/** The same, or an administrator may mend it while we wait: he has taken away a right that we need. */
export function mayBeMended(reply: string): boolean {
  return heals(reply) || RIGHTS.has(wordOf(reply));
}

/** Whether the same command may succeed later: anything but a lasting refusal, the loss of the connection included. */
export function mayHeal(error: unknown): boolean {
  return !(error instanceof RedisReplyError) || heals(error.reply);
}

/** Whether Redis is away, or up and can't serve now: the same command is worth repeating, and nothing else is at fault. */
export function isOutage(error: unknown): boolean {
  return error instanceof BrokerConnectionError || (error instanceof RedisReplyError && heals(error.reply));
}

export function textOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
