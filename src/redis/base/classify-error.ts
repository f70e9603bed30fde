/** Distinguishes Redis error replies from connection errors, and transient errors from permanent ones. */
import { BrokerConnectionError, RedisReplyError } from '../../errors.ts';
import { wordOf } from './errors.ts';

/**
 * Error codes of a server that is running but temporarily cannot accept writes: it is out of memory, a replica after a
 * failover, loading, failing to persist, or busy.
 */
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

/**
 * Returns true if an error reply is transient, meaning that it clears on its own or after an operator intervenes. Also
 * accepts an error message that a script has passed on.
 */
export function heals(reply: string): boolean {
  return HEALING.has(wordOf(reply));
}

/**
 * Returns true if an error reply is transient, or is a permission error that an administrator can fix while the caller
 * retries.
 */
export function mayBeMended(reply: string): boolean {
  return heals(reply) || RIGHTS.has(wordOf(reply));
}

/**
 * Returns true if the command may succeed on a retry. That is the case for every error, including a lost connection,
 * except a permanent error reply.
 */
export function mayHeal(error: unknown): boolean {
  return !(error instanceof RedisReplyError) || heals(error.reply);
}

/**
 * Returns true if Redis is unreachable or temporarily unable to serve commands. The command itself is not at fault and
 * can be retried.
 */
export function isOutage(error: unknown): boolean {
  return error instanceof BrokerConnectionError || (error instanceof RedisReplyError && heals(error.reply));
}

export function textOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
