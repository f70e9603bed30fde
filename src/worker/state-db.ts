/**
 * Implements `--statedb`, which persists revoked task IDs across worker restarts. Counterpart: Persistent in
 * celery/worker/state.py, 5.6.3.
 *
 * Differs from Celery: the file is JSON, because Celery's pickle format can execute code. It is written within a second
 * of each change instead of only on exit, so revokes survive a crash. It stores wall-clock times, because the monotonic
 * clock used for revokes resets on reboot.
 */
import { readFileSync } from 'node:fs';
import { fileErrorReason } from '../util/system/file-errors.ts';
import { ConfigError } from '../errors.ts';
import type { Logger } from '../log.ts';
import type { LimitedSet } from '../util/values/limited-set.ts';
import { replaceFile } from '../util/system/replace-file.ts';
import { monotonicSeconds } from './request/state.ts';
import { setInterval } from '../util/async/timers.ts';
import { jsonOrNull } from '../util/values/json-text.ts';

const FORMAT = 'celeriac-state';
const SAVE_INTERVAL_MS = 1_000;

export class StateDb {
  readonly #path: string;
  readonly #revoked: LimitedSet;
  readonly #logger: Logger;
  #timer: NodeJS.Timeout | undefined;
  #written = '';
  #hasFailed = false;

  constructor(path: string, revoked: LimitedSet, logger: Logger) {
    this.#path = path;
    this.#revoked = revoked;
    this.#logger = logger;
  }

  /**
   * Loads the file and starts saving changes periodically.
   *
   * @throws ConfigError if the file is not a celeriac state file, or cannot be read or written.
   */
  start(): void {
    const now = Date.now() / 1000;
    for (const [id, revokedAt] of this.#read()) {
      // The file has wall-clock times, but the set of revoked ids uses the monotonic clock, so convert each time by its
      // age. That clock starts at boot, so a revoke from before the last reboot gets a negative time.
      this.#revoked.add(id, monotonicSeconds() - (now - revokedAt));
    }
    try {
      this.#write();
    } catch (cause) {
      throw new ConfigError(`--statedb: cannot write ${this.#path}: ${fileErrorReason(cause)}`, { cause });
    }
    this.#timer = setInterval(() => this.#save(), SAVE_INTERVAL_MS);
    this.#timer.unref();
  }

  /** Stops the periodic save and writes any remaining changes. Idempotent. */
  stop(): void {
    clearInterval(this.#timer);
    this.#save();
  }

  #read(): [string, number][] {
    let text: string;
    try {
      text = readFileSync(this.#path, 'utf8');
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw new ConfigError(`--statedb: cannot read ${this.#path}: ${fileErrorReason(cause)}`, { cause });
    }
    if (text.trim() === '') return [];
    const state = parse(text);
    if (state === null) {
      throw new ConfigError(
        `--statedb: ${this.#path} is not a celeriac state file (Celery's pickle format is not supported); choose another file`,
      );
    }
    return state;
  }

  #save(): void {
    try {
      this.#write();
      this.#hasFailed = false;
    } catch (error) {
      // Log the error once instead of every second, so that a full disk does not also flood the log.
      if (!this.#hasFailed) this.#logger.error(`statedb: cannot write ${this.#path}`, { error });
      this.#hasFailed = true;
    }
  }

  #write(): void {
    const ids = [...this.#revoked.entries()];
    const fingerprint = ids.length === 0 ? '0' : `${ids.length} ${String(ids[0])} ${String(ids.at(-1))}`;
    if (fingerprint === this.#written) return;
    const offset = Date.now() / 1000 - monotonicSeconds();
    const revoked = ids.map(([id, addedAt]) => [id, Math.round((addedAt + offset) * 1000) / 1000]);
    replaceFile(this.#path, JSON.stringify({ format: FORMAT, version: 1, revoked }));
    this.#written = fingerprint;
  }
}

function parse(text: string): [string, number][] | null {
  const { format, revoked } = (jsonOrNull(text) ?? {}) as Record<string, unknown>;
  if (format !== FORMAT || !Array.isArray(revoked)) return null;
  return revoked.filter(
    (entry): entry is [string, number] =>
      Array.isArray(entry) && typeof entry[0] === 'string' && typeof entry[1] === 'number',
  );
}
