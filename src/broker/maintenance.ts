/**
 * Periodic maintenance that every worker runs for the whole broker: recovering dead workers, the visibility timeout
 * sweep, refreshing bindings and deleting expired keys. app/worker-loops.ts repeats each of them.
 */
import type { RedisPort } from '../redis/base/port.ts';
import { layoutOf } from './base/settings.ts';
import type { MaintenanceCheck } from './base/waiting.ts';
import type { ChannelOptions } from './channel-options.ts';
import type { ConsumedQueues } from './consumed-queues.ts';
import type { EntryReader } from './holding/entries.ts';
import type { Places } from './places/places.ts';
import type { Membership } from './leases/membership.ts';
import { Leases } from './leases/leases.ts';
import { Recovery } from './leases/recovery.ts';
import { CHECK_MAINTENANCE, deleteExpired } from './leases/scripts.ts';
import { sweepTimedOut } from './leases/visibility-sweep.ts';
import type { Bindings } from './routing/bindings.ts';

export interface MaintenanceDeps {
  readonly redis: RedisPort;
  readonly bindings: Bindings;
  readonly entries: EntryReader;
  readonly membership: Membership;
  readonly queues: ConsumedQueues;
  readonly places: Places;
  /** Called after messages of dead workers, or messages past the visibility timeout, have been requeued. */
  readonly onRestored: () => void;
  /** Called after each check for dead workers. */
  readonly afterRecovery: (check: MaintenanceCheck) => Promise<void>;
}

export class Maintenance {
  readonly #options: ChannelOptions;
  readonly #parts: MaintenanceDeps;
  /** True if any queue was paused at the last maintenance check. */
  #hasPaused = false;

  constructor(options: ChannelOptions, parts: MaintenanceDeps) {
    this.#options = options;
    this.#parts = parts;
  }

  async recover(): Promise<void> {
    const { redis, entries, membership, queues, places, onRestored, afterRecovery } = this.#parts;
    const check = await CHECK_MAINTENANCE.run(redis, this.#options.keys, queues.sources.consumed);
    const { hasExpired, hasPaused, trimmed, totalTrimmed } = check;
    this.#hasPaused = hasPaused;
    if (trimmed > 0) this.#logTrimmed(trimmed, totalTrimmed);
    const recovery = new Recovery({
      ...this.#options,
      redis,
      entries,
      instance: membership.instance,
      own: { layout: layoutOf(this.#options), queues: queues.sources.consumed },
      requeueParked: (queue) => places.recoverParked(queue),
    });
    if (hasExpired && (await recovery.run()) > 0) onRestored();
    if (Leases.of(redis).areTrusted()) {
      this.#options.onRunRecords?.(check.hasRunRecords);
      await afterRecovery(check);
    }
  }

  #logTrimmed(count: number, total: number): void {
    this.#options.logger.error(
      `Deleted ${count} dead letter(s) of tasks that never ran, to make room for newer ones (${total} in total). ` +
        'Requeue or discard dead letters with `celeriac dead-letter`, or raise celeriac_quarantine_max_length',
    );
  }

  async readPauses(): Promise<void> {
    const { consumed, queues } = this.#parts.queues.sources;
    if (this.#hasPaused || queues.length < consumed.length) await this.#options.readPauses?.();
  }

  async sweep(): Promise<void> {
    const { redis, entries, onRestored } = this.#parts;
    const restored = await sweepTimedOut({ ...this.#options, redis, entries });
    if (restored === 0) return;
    this.#options.logger.info(`Restored ${restored} message(s) whose visibility timeout had passed`);
    onRestored();
  }

  async refreshBindings(): Promise<void> {
    const { bindings, queues, membership } = this.#parts;
    const missing = await bindings.refresh(queues.declarations);
    if (missing > 0)
      this.#options.logger.warn(`${missing} binding(s) of queues were missing from Redis and have been recreated`);
    await membership.bind();
  }

  async expire(): Promise<void> {
    await deleteExpired(this.#parts.redis, this.#options.keys);
  }
}
