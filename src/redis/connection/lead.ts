/**
 * Keeps a worker's connections on one of several independent servers. The connection that takes messages leads: only it
 * fails over, and the others with the same URLs go where it is. Otherwise a worker could run the tasks of one server,
 * and listen for revokes or send tasks on another. Celery has no counterpart.
 */
import { getEnvironmentData, isMainThread, setEnvironmentData } from 'node:worker_threads';
import { sharedInterval } from '../../util/async/shared-interval.ts';
import { globalSingleton } from '../../util/values/global-singleton.ts';
import type { RedisServer } from '../address/url.ts';

/** Says which server of a list leads: its number from 1, or 0 for none. */
export type LeadChange = readonly [list: string, number: number];

/** How often a thread checks for a change. It cannot rely on a notification, because the main thread may be blocked. */
const POLL_MS = 100;

const { cells, listeners } = globalSingleton('leads', () => ({
  cells: new Map<string, Int32Array>(),
  listeners: new Set<(change: LeadChange) => void>(),
}));

/** Returns the number of a list's leading server, in memory that is shared with the threads that start later. */
function cellOf(list: string): Int32Array {
  const name = `celeriac.lead ${list}`;
  const cell =
    cells.get(list) ??
    (getEnvironmentData(name) as Int32Array | undefined) ??
    new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  setEnvironmentData(name, cell);
  cells.set(list, cell);
  return cell;
}

/** Applies a change. A pool's process calls this with those of its worker. */
export function changeLead([list, number]: LeadChange): void {
  if (Atomics.exchange(cellOf(list), 0, number) !== number) announceLead([list, number]);
}

/** Makes the connections follow a change that has been applied. */
export function announceLead(change: LeadChange): void {
  for (const listener of listeners) listener(change);
}

/** Calls `listener` with the present leads, and then with each change. Returns a function that stops the calls. */
export function watchLeads(listener: (change: LeadChange) => void): () => void {
  for (const [list, cell] of cells) if (cell[0] !== 0) listener([list, Atomics.load(cell, 0)]);
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

/** One connection's view of the lead. */
export class Lead {
  readonly #servers: readonly RedisServer[];
  readonly #list: string;
  readonly #cell: Int32Array;
  readonly #stops: (() => void)[];
  #isOwn = false;

  /** @param check - called when the lead may have changed */
  constructor(servers: readonly RedisServer[], check: () => void) {
    this.#servers = servers;
    this.#list = servers.map(({ socketPath, address }) => socketPath ?? `${address.host}:${address.port}`).join(';');
    this.#cell = cellOf(this.#list);
    listeners.add(check);
    this.#stops = [() => listeners.delete(check), ...(isMainThread ? [] : [sharedInterval(check, POLL_MS)])];
  }

  /** The server that this connection must use. Undefined if it leads, or if no connection does. */
  get server(): RedisServer | undefined {
    return this.#isOwn ? undefined : this.#servers[Atomics.load(this.#cell, 0) - 1];
  }

  /** Makes the others follow to `server`, unless another worker of this process leads. */
  take(server: RedisServer): void {
    if (this.server !== undefined) return;
    this.#isOwn = true;
    changeLead([this.#list, this.#servers.indexOf(server) + 1]);
  }

  close(): void {
    for (const stop of this.#stops.splice(0)) stop();
    if (this.#isOwn) changeLead([this.#list, 0]);
    this.#isOwn = false;
  }
}
