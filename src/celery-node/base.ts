/**
 * Base class of the celery-node style `Client` and `Worker`. It contains `conf` and the celeriac app, which is created
 * from `conf` on first use.
 * Counterpart: app/base.js of celery-node 0.5.9.
 */
import { brokerSettings } from '../broker/base/settings.ts';
import { Celeriac } from '../app/app.ts';
import type { Settings } from '../config/config.ts';
import { createLogger, type LogLevel } from '../log.ts';
import { openRedis } from '../redis/connection/connection.ts';
import { defaultConf, settingsOf, type CeleryConf } from './conf.ts';

export class Base {
  /** The URLs, the queue and the connection options. Change them before the first use. */
  readonly conf: CeleryConf;
  readonly #settings: Settings;
  readonly #logLevel: LogLevel;
  #app: Celeriac | undefined;

  constructor(broker: string, backend: string, queue: string, settings: Settings, logLevel: LogLevel) {
    this.conf = defaultConf(broker, backend, queue);
    this.#settings = settings;
    this.#logLevel = logLevel;
  }

  /**
   * The underlying celeriac app, for features that celery-node lacks, such as signals, remote control and canvas. It is
   * created from `conf` on first use.
   *
   * @throws ConfigError if `conf` is invalid or unsupported, such as an amqp:// URL.
   */
  get app(): Celeriac {
    if (this.#app !== undefined) return this.#app;
    const app = new Celeriac('celery-node', this.#settings);
    // Pass `conf` as command-line settings, which have the highest precedence. Otherwise an environment variable such
    // as CELERY_BROKER_URL would override the URL that was passed to createClient().
    app.configure({ cli: settingsOf(this.conf), logger: createLogger({ level: this.#logLevel }) });
    // Called only because it throws for invalid broker settings. The error then appears here instead of when the first
    // message is sent.
    brokerSettings(app.config, 'write');
    this.#app = app;
    return app;
  }

  /** Resolves when the broker and the result backend are reachable. */
  async isReady(): Promise<void> {
    const { target, connection } = brokerSettings(this.app.config, 'write');
    const redis = openRedis(target, connection);
    await redis.command('PING').finally(() => redis.close());
    // A client's backend connects on first use, so opening it proves nothing.
    await (await this.app.backend()).redis?.command('PING');
  }

  /** Sends pending messages and closes the connections. Idempotent. */
  async disconnect(): Promise<void> {
    await this.#app?.close();
  }
}
