/** Explains the known failures of Redis to API clients. The texts are fixed, because Redis' own name addresses and keys. */
import { BackendError, BrokerConnectionError, RedisReplyError } from '../../errors.ts';
import { isCausedByReplica, isCommandUnavailable } from '../../redis/base/errors.ts';

const NEEDS_HASH_TAG = 'Redis is a cluster: put a hash tag into global_keyprefix';
const WRONG_LOGIN = "Redis rejects the manager's login: correct its user and password";
const REPLICA = 'Redis is a read-only replica: wait for the failover, or connect the manager to the primary';
const BY_REPLY: ReadonlyMap<string, string> = new Map([
  ['OOM', 'Redis is out of memory and refuses writes: raise maxmemory, or let workers empty the queues'],
  ['MISCONF', 'Redis cannot write to its disk and refuses writes: free up disk space'],
  ['READONLY', REPLICA],
  ['NOREPLICAS', 'Redis has too few replicas to confirm a write: restore its replicas'],
  ['MASTERDOWN', 'Redis is a replica that has lost its primary: restore the primary'],
  ['LOADING', 'Redis is loading its data: try again shortly'],
  ['BUSY', 'Redis is blocked by a script: wait for it, or end it with SCRIPT KILL'],
  ['CLUSTERDOWN', 'Redis Cluster is down: restore its failed nodes'],
  ['TRYAGAIN', 'Redis Cluster is moving the keys: try again shortly'],
  ['MOVED', NEEDS_HASH_TAG],
  ['CROSSSLOT', NEEDS_HASH_TAG],
  ['NOAUTH', WRONG_LOGIN],
  ['WRONGPASS', WRONG_LOGIN],
  ['NOPERM', "Redis denies the manager a command or a key: extend its user's ACL rule"],
  ['WRONGTYPE', "Redis has other data in one of celeriac's keys: give celeriac its own database"],
]);
const MAX_CAUSES = 5;

/** Returns the cause and the next step, or null if the error is not a known failure of Redis. */
export function explainRedisFailure(error: unknown): string | null {
  for (let cause = error, depth = 0; cause instanceof Error && depth < MAX_CAUSES; cause = cause.cause, depth++) {
    if (isCausedByReplica(cause)) return REPLICA;
    if (!(cause instanceof RedisReplyError)) continue;
    const known = BY_REPLY.get(cause.reply);
    if (known !== undefined) return known;
    if (isCommandUnavailable(cause.message)) return "Redis lacks a command: the manager's log names it";
  }
  return error instanceof BrokerConnectionError || error instanceof BackendError ? 'Redis cannot be reached now' : null;
}
