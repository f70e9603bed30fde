/**
 * Audit log that records who changed what, when, and with what outcome. Each mutating request, even a rejected one,
 * produces a Redis stream entry and a log line. Neither contains task arguments or API keys.
 */
import type { Config } from '../../config/config.ts';
import { jobKeysAt } from '../../features/jobs/store/format/keys.ts';
import type { Logger } from '../../log.ts';
import { printable } from '../../log/celery-log-lines.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { Principal } from './principal.ts';

const MAX_ENTRIES = 100_000;

export interface AuditEntry {
  readonly principal: Principal;
  /** Name of the action, such as `create` or `pause`. */
  readonly action: string;
  /** Id of the affected job, or null if no job was involved or created. */
  readonly jobId: string | null;
  /** `done` on success, otherwise the HTTP status code of the error. */
  readonly outcome: string;
  readonly detail?: string;
  readonly address: string;
}

export class Audit {
  readonly #redis: RedisPort;
  readonly #config: Config;
  readonly #logger: Logger;

  /** @param redis - the result backend's Redis, or the broker's if results are not stored in Redis */
  constructor(redis: RedisPort, config: Config, logger: Logger) {
    this.#redis = redis;
    this.#config = config;
    this.#logger = logger;
  }

  /**
   * Writes the entry to the log and to the Redis stream. Never throws, because the audited change has already happened.
   */
  async record(entry: AuditEntry): Promise<void> {
    const at = new Date().toISOString();
    this.log(entry, at);
    try {
      const pairs = Object.entries({ at, ...fieldsOf(entry) }).flat();
      const { audit } = await jobKeysAt(this.#redis, this.#config);
      await this.#redis.command('XADD', audit, 'MAXLEN', '~', MAX_ENTRIES, '*', ...pairs);
    } catch (error) {
      this.#logger.error(`the audit entry could not be written: ${formatEntry(entry)}`, { error });
    }
  }

  /** Writes the entry to the log only. Call it directly when Redis is unavailable. */
  log(entry: AuditEntry, at = new Date().toISOString()): void {
    this.#logger.info(`audit: ${formatEntry(entry)}`, { audit: { at, ...fieldsOf(entry) } });
  }
}

function formatEntry({ principal, action, jobId, outcome }: AuditEntry): string {
  return printable(`${principal.user} ${action}${jobId === null ? '' : ` job ${jobId}`}: ${outcome}`);
}

function fieldsOf({ principal, action, jobId, outcome, detail = '', address }: AuditEntry): Record<string, string> {
  const { user, role, via } = principal;
  return { user, role, via, action, job_id: jobId ?? '', outcome, detail, address };
}
