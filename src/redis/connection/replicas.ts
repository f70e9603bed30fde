/**
 * Writes that count as done when replicas have them (WAIT). Redis replicates asynchronously, so a failover loses the last
 * writes otherwise. WAIT blocks its connection, which therefore must not carry leases or acknowledgements.
 */
import { RedisReplyError } from '../../errors.ts';
import { Batcher } from '../../util/async/batcher.ts';
import { type RedisPort } from '../base/port.ts';
import { reportTrouble } from '../base/background-errors.ts';

export interface ReplicaWait {
  readonly replicas: number;
  readonly timeoutMs: number;
  /** Waits on after the time-out, where a caller that repeated the write would send a task twice. @defaultValue false */
  readonly isPatient?: boolean;
}

/** Of one WAIT: the watchdog takes a connection that is silent for long for dead. */
const LONGEST_WAIT_MS = 1_000;

/**
 * The same connection, on which scripts, pipelines and transactions settle only when replicas have their writes. Those that
 * end in the same turn share one WAIT. After the time-out they reject with NOREPLICAS, though the primary has the write.
 */
export function waitingForReplicas(
  redis: RedisPort,
  { replicas, timeoutMs, isPatient = false }: ReplicaWait,
): RedisPort {
  if (replicas === 0) return redis;
  let losses = 0;
  redis.on('lost', () => (losses += 1));
  const waits = new Batcher<null, number>({
    maxItems: Infinity,
    maxInFlight: 1,
    run: async (callers) => {
      // 0 would wait for ever.
      const ms = Math.max(1, Math.min(Math.ceil(timeoutMs), LONGEST_WAIT_MS));
      const count = Number(await redis.command('WAIT', replicas, ms));
      return callers.map(() => count);
    },
  });

  /** False: the connection was lost. WAIT knows only the writes of its own connection, and the server may be another. */
  const isConfirmed = async (): Promise<boolean> => {
    const [lossesAtWrite, writtenAt] = [losses, performance.now()];
    for (;;) {
      const count = await waits.add(null);
      if (losses !== lossesAtWrite) return false;
      if (count >= replicas) return true;
      if (performance.now() - writtenAt < timeoutMs) continue;
      const text = `only ${count} of ${replicas} replica(s) of ${redis.displayUrl} confirmed a write within ${timeoutMs / 1000} s (celeriac_wait_for_replicas)`;
      if (!isPatient)
        throw new RedisReplyError('NOREPLICAS', `${text}. The primary has the write, and a failover may lose it`);
      reportTrouble(`Tasks that this worker sends wait: ${text}`);
    }
  };
  const confirmed = async <T>(write: () => Promise<T>): Promise<T> => {
    for (;;) {
      const reply = await write();
      if (await isConfirmed()) return reply;
    }
  };

  return {
    displayUrl: redis.displayUrl,
    get isReady() {
      return redis.isReady;
    },
    get clusterPrefix() {
      return redis.clusterPrefix;
    },
    run: (...call) => confirmed(() => redis.run(...call)),
    runBuffers: (...call) => confirmed(() => redis.runBuffers(...call)),
    transaction: (commands) => confirmed(() => redis.transaction(commands)),
    // Broadcasts and commands for workers are not stored.
    pipeline: (commands) =>
      commands.every(([name]) => name === 'PUBLISH')
        ? redis.pipeline(commands)
        : confirmed(() => redis.pipeline(commands)),
    command: (...command) => redis.command(...command),
    commandBuffers: (...command) => redis.commandBuffers(...command),
    connect: () => redis.connect(),
    on: (event, listener) => redis.on(event, listener),
    off: (event, listener) => redis.off(event, listener),
    close: () => redis.close(),
    destroy: () => redis.destroy(),
  };
}
