/**
 * Audit log that records who changed what, when, and with what outcome. Each mutating request, even a rejected one,
 * produces a Redis stream entry and a log line. Neither contains task arguments or API keys.
 */
import { jobKeysAt } from '../../features/jobs/store/format/keys.ts';
import type { Logger } from '../../log.ts';
import { printable } from '../../log/celery-log-lines.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { Principal } from './principal.ts';
import type { Celeriac } from '../../app/app.ts';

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

/**
 * Writes the entry to the log and to the Redis stream. Never throws, because the audited change has already happened.
 * @param redis - the result backend's Redis, or the broker's if results are not stored in Redis
 */
export async function recordAudit({ config, logger }: Celeriac, redis: RedisPort, entry: AuditEntry): Promise<void> {
  const at = new Date().toISOString();
  logAudit(logger, entry, at);
  try {
    const pairs = Object.entries({ at, ...fieldsOf(entry) }).flat();
    const { audit } = await jobKeysAt(redis, config);
    await redis.command('XADD', audit, 'MAXLEN', '~', MAX_ENTRIES, '*', ...pairs);
  } catch (error) {
    logger.error(`the audit entry could not be written: ${formatEntry(entry)}`, { error });
  }
}

/** Writes the entry to the log only. Call it directly when Redis is unavailable. */
export function logAudit(logger: Logger, entry: AuditEntry, at = new Date().toISOString()): void {
  logger.info(`audit: ${formatEntry(entry)}`, { audit: { at, ...fieldsOf(entry) } });
}

function formatEntry({ principal, action, jobId, outcome }: AuditEntry): string {
  return printable(`${principal.user} ${action}${jobId === null ? '' : ` job ${jobId}`}: ${outcome}`);
}

function fieldsOf({ principal, action, jobId, outcome, detail = '', address }: AuditEntry): Record<string, string> {
  const { user, role, via } = principal;
  return { user, role, via, action, job_id: jobId ?? '', outcome, detail, address };
}
