/**
 * Keeps the revokes that this worker hears of: in memory, in Redis for workers that start later, and as the
 * task's state. Counterpart: _revoke of celery/worker/control.py, 5.7.0, which remembers in memory alone.
 */
import type { Backend } from '../../backend/backend.ts';
import type { RevokedStore } from '../../broker/control/revoked-store.ts';
import { TaskRevokedError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import { toWireException } from '../../protocol/exceptions.ts';
import { monotonicSeconds, type WorkerState } from '../request/state.ts';

export interface RevokesOptions {
  readonly state: WorkerState;
  readonly backend: Backend;
  /** Undefined: setting `celeriac_revoked_store` is off. */
  readonly store: RevokedStore | undefined;
  readonly logger: Logger;
  /** Ends the waiting messages with these newly revoked ids, or with stamps of these names. */
  readonly endMessages: (names: readonly string[]) => void;
  /** Hears of ids that were revoked just now, because a paused job has no message. */
  readonly onRevoked?: ((ids: readonly string[]) => Promise<void>) | undefined;
}

export class Revokes {
  readonly #options: RevokesOptions;

  constructor(options: RevokesOptions) {
    this.#options = options;
  }

  /** Loads the revokes from before this worker started, or from while it was disconnected. Never rejects. */
  async load(): Promise<void> {
    const { state, store, endMessages } = this.#options;
    await this.#try('read', async () => {
      const now = monotonicSeconds();
      const news = ((await store?.loadIds()) ?? []).filter(([id]) => !state.revoked.has(id));
      for (const [id, age] of news) state.revoked.add(id, now - age);
      const stamps = (await store?.loadStamps()) ?? [];
      for (const [name, value] of stamps) state.revokeStamps(name, [value]);
      endMessages([...news, ...stamps].map(([name]) => name));
    });
  }

  /** Stores ids that were just revoked. A task that is running, here or elsewhere, or that has ended, keeps its state. */
  async keep(ids: readonly string[]): Promise<void> {
    const { backend, store, logger, state } = this.#options;
    // A task that runs here may not have stored STARTED.
    const running = new Set(Array.from(state.active, ({ id }) => id));
    const waiting = ids.filter((id) => !running.has(id));
    const stored = waiting.map(async (id) => {
      try {
        await backend.store(revokedRecord(id), { onlyIfWaiting: true });
      } catch (error) {
        logger.warn(`Failed to mark task ${id} as revoked in backend: ${String(error)}`);
      }
    });
    const kept = this.#try('kept', async () => store?.keepIds(ids.map((id) => [id, 0])));
    await Promise.all([...stored, kept]);
    this.#options.endMessages(ids);
    await this.#options.onRevoked?.(ids);
  }

  async keepStamps(stamps: Readonly<Record<string, readonly unknown[]>>): Promise<void> {
    const { store } = this.#options;
    await this.#try('kept', async () => {
      for (const [name, values] of Object.entries(stamps)) await store?.keepStamps(name, values);
    });
    this.#options.endMessages(Object.keys(stamps));
  }

  /** Adds the new ones among another worker's revoked ids. Each has the time of its revoke, or NaN if that is unknown. */
  learn(revoked: ReadonlyMap<string, number>): void {
    const { state, store } = this.#options;
    const news: [string, number][] = [];
    const now = monotonicSeconds();
    for (const [id, given] of revoked) {
      if (state.revoked.has(id)) continue;
      // The time is from another host's clock: see mingle.ts.
      const time = given <= now && given > now - state.revoked.expiresSeconds ? given : now;
      state.revoked.add(id, time);
      news.push([id, now - time]);
    }
    if (news.length > 0) void this.#try('kept', async () => store?.keepIds(news));
    this.#options.endMessages(news.map(([id]) => id));
  }

  async #try(what: 'read' | 'kept', step: () => Promise<unknown>): Promise<void> {
    try {
      await step();
    } catch (error) {
      this.#options.logger.error(`Revoked ids could not be ${what} in Redis: ${String(error)}`);
    }
  }
}

function revokedRecord(id: string): Parameters<Backend['store']>[0] {
  return {
    taskId: id,
    groupId: null,
    parentId: null,
    state: 'REVOKED',
    result: toWireException(new TaskRevokedError('revoked')),
    traceback: null,
    children: null,
  };
}
