/**
 * Makes writes wait until replicas have confirmed them (WAIT). Redis replicates asynchronously, so a failover could
 * otherwise lose the latest writes. WAIT blocks its connection, so that connection must not be used for urgent
 * commands: acknowledgments, and the renewals that show that a worker is alive.
 */
import { RedisReplyError } from '../../errors.ts';
import { Chunker } from '../../util/async/chunker.ts';
import { type RedisPort } from '../base/port.ts';
import { reportBackgroundError } from '../base/background-errors.ts';
import { wrapPort } from '../base/wrap-port.ts';

export interface ReplicaWait {
  readonly replicas: number;
  readonly timeoutMs: number;
  /**
   * If true, keeps waiting after the timeout instead of rejecting. Use this if the caller would retry the write and
   * send a task twice.
   * @defaultValue false
   */
  readonly keepsWaiting?: boolean;
}

/**
 * Maximum duration of a single WAIT. Longer waits use several, because a connection that gets no reply for too long is
 * treated as dead (watchdog.ts).
 */
const MAX_WAIT_MS = 1_000;

/**
 * Wraps a connection so that scripts, pipelines and transactions resolve only after replicas have confirmed their
 * writes. Writes that complete in the same event loop iteration share one WAIT. After the timeout they reject with
 * NOREPLICAS, although the primary has applied the write.
 */
export function waitingForReplicas(
  redis: RedisPort,
  { replicas, timeoutMs, keepsWaiting = false }: ReplicaWait,
): RedisPort {
  if (replicas === 0) return redis;
  let losses = 0;
  redis.on('lost', () => (losses += 1));
  const waits = new Chunker<null, number>({
    maxItems: Infinity,
    maxInFlight: 1,
    run: async (callers) => {
      // Use at least 1 ms, because a timeout of 0 makes WAIT block forever.
      const ms = Math.max(1, Math.min(Math.ceil(timeoutMs), MAX_WAIT_MS));
      const count = Number(await redis.command('WAIT', replicas, ms));
      return callers.map(() => count);
    },
  });

  /**
   * Waits for the replicas. Returns false if the connection was lost, so that the write must be repeated: WAIT covers
   * only writes on its own connection, and the new connection may lead to another server.
   */
  const isConfirmed = async (): Promise<boolean> => {
    const [lossesAtWrite, writtenAt] = [losses, performance.now()];
    for (;;) {
      const count = await waits.add(null);
      if (losses !== lossesAtWrite) return false;
      if (count >= replicas) return true;
      if (performance.now() - writtenAt < timeoutMs) continue;
      const text = `only ${count} of ${replicas} replica(s) of ${redis.displayUrl} confirmed a write within ${timeoutMs / 1000} s (celeriac_wait_for_replicas)`;
      if (!keepsWaiting)
        throw new RedisReplyError('NOREPLICAS', `${text}. The primary has the write, and a failover may lose it`);
      reportBackgroundError(`Tasks sent by this worker are delayed: ${text}`);
    }
  };
  const confirmed = async <T>(write: () => Promise<T>): Promise<T> => {
    for (;;) {
      const reply = await write();
      if (await isConfirmed()) return reply;
    }
  };

  return wrapPort(redis, {
    run: (...call) => confirmed(() => redis.run(...call)),
    runBuffers: (...call) => confirmed(() => redis.runBuffers(...call)),
    transaction: (commands) => confirmed(() => redis.transaction(commands)),
    // A pipeline of only PUBLISH commands (broadcasts and remote control) stores nothing that a failover could lose, so
    // do not wait for the replicas.
    pipeline: (commands) =>
      commands.every(([name]) => name === 'PUBLISH')
        ? redis.pipeline(commands)
        : confirmed(() => redis.pipeline(commands)),
    command: (...command) => redis.command(...command),
  });
}
