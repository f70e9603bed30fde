/** Deletes the locks of celery-once and celery-singleton on their Redis servers, for a worker, a job manager or a purge. */
import { settingWithOrigin, type Config } from '../../../config/config.ts';
import type { LogFields, Logger } from '../../../log.ts';
import { parseRedisTarget, type RedisTarget } from '../../../redis/address/url.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import { annotated } from '../../../tasks/annotations.ts';
import type { PythonLock } from '../../../tasks/options/feature-types.ts';
import { pythonTasks } from '../../../tasks/python-tasks.ts';
import type { TaskRegistry } from '../../../tasks/registry.ts';
import { withTimeout } from '../../../util/async/with-timeout.ts';
import { hasExactNumbers, pythonLockKeys, type LockedMessage, type StoredCall } from './python-lock.ts';

export interface LockServersApp {
  readonly config: Config;
  readonly logger: Logger;
  readonly broker: RedisPort;
  readonly registry: TaskRegistry;
  /** Opens a Redis connection that is closed together with the app. */
  connectTo(target: RedisTarget): RedisPort;
}

/** The lock of one call. A paused job stores it as JSON. */
interface HeldLock {
  readonly library: PythonLock['library'];
  /** One for each form in which Python's caller may have sent the arguments. */
  readonly keys: readonly string[];
  /** The task's name and id, for the log. */
  readonly holder: string;
}

/**
 * Maximum time a task waits for its lock to be released. The lock is still deleted later, once its Redis server is
 * reachable.
 */
const MAX_WAIT_MS = 5_000;

const serversOfApps = new WeakMap<LockServersApp, PythonLockServers>();

export class PythonLockServers {
  /** Returns the same one for each call, because its connections stay open until the app is closed. */
  static of(app: LockServersApp): PythonLockServers {
    return serversOfApps.getOrInsertComputed(app, () => new PythonLockServers(app));
  }

  readonly #app: LockServersApp;
  /** The Redis server that stores each library's locks. Null means the broker. */
  readonly #targets: Readonly<Record<PythonLock['library'], RedisTarget | null>>;
  readonly #connections = new Map<RedisTarget, RedisPort>();

  /** @throws ConfigError if a setting is invalid. */
  constructor(app: LockServersApp) {
    const { config } = app;
    const { celeriacOnceUrl, celeriacSingletonUrl, resultBackend } = config;
    const targetOf = (url: string | null, name: 'celeriac_once_url' | 'celeriac_singleton_url') =>
      url === null ? null : parseRedisTarget(url, { setting: settingWithOrigin(config, name) });
    // If no URL is set for its locks, celery-singleton stores them in the result backend, provided that is Redis
    // (`Config.backend_url` in celery-singleton). Look for them in the same place.
    const backendUrl = resultBackend?.startsWith('redis://') === true ? resultBackend : null;
    this.#app = app;
    this.#targets = {
      'celery-once': targetOf(celeriacOnceUrl, 'celeriac_once_url'),
      'celery-singleton': targetOf(celeriacSingletonUrl ?? backendUrl, 'celeriac_singleton_url'),
    };
  }

  /** Returns a message's lock for `release`. If its keys cannot be computed, logs that and returns null. */
  async describe(lock: PythonLock, message: LockedMessage, logFields?: LogFields): Promise<string | null> {
    const named = { library: lock.library, holder: `${message.task}[${message.id}]` };
    try {
      return JSON.stringify({ ...named, keys: await pythonLockKeys(lock, message) } satisfies HeldLock);
    } catch (error) {
      this.#app.logger.error(unreleasedMessage(named, error), logFields);
      return null;
    }
  }

  /**
   * Like `describe`, outside a run. Returns null if this app knows no lock of the task.
   * @param mayHaveStarted - with `unlockBeforeRun`, a later call may have acquired the lock since the start
   */
  async describeIdle(message: Omit<LockedMessage, 'parameters'>, mayHaveStarted: boolean): Promise<string | null> {
    const { config, registry } = this.#app;
    const registered = registry.find(message.task);
    const definition = registered && annotated(registered, config.taskAnnotations);
    const lock =
      definition?.options.pythonLock ??
      pythonTasks(config.celeriacPythonTasks, registry.optionTable).get(message.task)?.lock;
    if (lock === undefined || (mayHaveStarted && lock.unlockBeforeRun === true)) return null;
    return this.describe(lock, { ...message, parameters: definition?.parameters ?? [] });
  }

  /** Returns the lock of a job that a worker of 1.4.6 has paused, or null unless its message shows that for certain. */
  async describeStored(id: string, call: StoredCall): Promise<string | null> {
    if (!hasExactNumbers(call)) return null;
    const headers = { custom: call.headers, retries: 0 };
    // An attempt on a Python worker leaves no trace in the message.
    return this.describeIdle(
      { id, task: call.task, envelope: null, headers, body: call, hasPredecessors: false },
      true,
    );
  }

  /** Logs an error instead of rejecting. @param lock - a `HeldLock` as JSON */
  async release(lock: string, logFields?: LogFields): Promise<void> {
    const { library, keys, holder } = JSON.parse(lock) as HeldLock;
    const deleteKeys = async (): Promise<void> => {
      for (const key of keys) await this.#redisOf(library).command('DEL', key);
    };
    const deleted = deleteKeys().catch((error: unknown) => {
      this.#app.logger.error(unreleasedMessage({ library, holder }, error), logFields);
    });
    await withTimeout(MAX_WAIT_MS, deleted);
  }

  #redisOf(library: PythonLock['library']): RedisPort {
    const target = this.#targets[library];
    if (target === null) return this.#app.broker;
    return this.#connections.getOrInsertComputed(target, () => this.#app.connectTo(target));
  }
}

function unreleasedMessage({ library, holder }: Omit<HeldLock, 'keys'>, error: unknown): string {
  return `Task ${holder}: its ${library} lock could not be released: ${String(error)}`;
}
