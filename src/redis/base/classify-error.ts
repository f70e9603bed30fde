/** Distinguishes Redis error replies from connection errors, and transient errors from permanent ones. */
import { BrokerConnectionError, RedisReplyError } from '../../errors.ts';
import { errorCodeOf } from './errors.ts';

/**
 * Error codes of a server that is running but temporarily cannot accept writes: it is out of memory, a replica after a
 * failover, loading, failing to persist, or busy.
 */
const TRANSIENT_CODES = new Set([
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

const PERMISSION_CODES = new Set(['NOPERM', 'NOAUTH']);

/**
 * Returns true if an error reply is transient, meaning that it clears on its own or after an operator intervenes. Also
 * accepts an error message that a script has passed on.
 */
export function isTransientReply(reply: string): boolean {
  return TRANSIENT_CODES.has(errorCodeOf(reply));
}

/**
 * Returns true if an error reply is transient, or is a permission error that an administrator can fix while the caller
 * retries.
 */
export function isFixableReply(reply: string): boolean {
  return isTransientReply(reply) || PERMISSION_CODES.has(errorCodeOf(reply));
}

/**
 * Returns true if the command may succeed on a retry. That is the case for every error, including a lost connection,
 * except a permanent error reply.
 */
export function isRetryable(error: unknown): boolean {
  return !(error instanceof RedisReplyError) || isTransientReply(error.reply);
}

/**
 * Returns true if Redis is unreachable or temporarily unable to serve commands. The command itself is not at fault and
 * can be retried.
 */
export function isOutage(error: unknown): boolean {
  return error instanceof BrokerConnectionError || (error instanceof RedisReplyError && isTransientReply(error.reply));
}

/** Returns true if Redis has refused a write because it is at `maxmemory`. */
export function isOutOfMemory(error: unknown): boolean {
  return error instanceof RedisReplyError && error.reply === 'OOM';
}
