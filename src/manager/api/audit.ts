/**
 * Who changed what, when, and with what outcome: an entry in a Redis stream and a line in the log for each request that
 * changes something, refused ones too. Neither holds arguments or keys.
 */
import type { Logger } from '../../log.ts';
import { printable } from '../../log/celery-log-lines.ts';
import type { JobManager } from '../manager.ts';
import type { Principal } from './principal.ts';

const KEPT = 100_000;

export interface AuditEntry {
  readonly principal: Principal;
  /** `create`, `pause`, ... */
  readonly action: string;
  /** Null where it came to none. */
  readonly jobId: string | null;
  /** `done`, or the status of the refusal. */
  readonly outcome: string;
  readonly detail?: string;
  readonly address: string;
}

export class Audit {
  readonly #manager: JobManager;
  readonly #logger: Logger;

  constructor(manager: JobManager, logger: Logger) {
    this.#manager = manager;
    this.#logger = logger;
  }

  /** Never fails a request: what it did is done. */
  async note(entry: AuditEntry): Promise<void> {
    const at = new Date().toISOString();
    this.log(entry, at);
    try {
      const pairs = Object.entries({ at, ...fieldsOf(entry) }).flat();
      const { store } = await this.#manager.parts();
      await store.redis.command('XADD', store.keys.audit, 'MAXLEN', '~', KEPT, '*', ...pairs);
    } catch (error) {
      this.#logger.error(`the audit entry could not be written: ${inWords(entry)}`, { error });
    }
  }

  /** The line alone, where Redis cannot take the entry. */
  log(entry: AuditEntry, at = new Date().toISOString()): void {
    this.#logger.info(`audit: ${inWords(entry)}`, { audit: { at, ...fieldsOf(entry) } });
  }
}

function inWords({ principal, action, jobId, outcome }: AuditEntry): string {
  return printable(`${principal.user} ${action}${jobId === null ? '' : ` job ${jobId}`}: ${outcome}`);
}

function fieldsOf({ principal, action, jobId, outcome, detail = '', address }: AuditEntry): Record<string, string> {
  const { user, role, via } = principal;
  return { user, role, via, action, job_id: jobId ?? '', outcome, detail, address };
}
