/** The outage log of all result backends. It logs one line when results can no longer be written, and one at recovery. */
import { JSON_ONLY, type Logger } from '../log.ts';
import { OutageLog } from '../util/async/outage-log.ts';

export class WriteOutageLog extends OutageLog {
  readonly #displayUrl: string;

  /** @param fields - returns the fields to add to each line in a JSON log */
  constructor(logger: Logger, displayUrl: string, fields?: () => Readonly<Record<string, unknown>>) {
    const at = (level: 'error' | 'info' | 'debug') => (line: string) =>
      logger[level](line, { ...fields?.(), [JSON_ONLY]: true });
    super({ error: at('error'), info: at('info'), debug: at('debug') });
    this.#displayUrl = displayUrl;
  }

  /** Starts an outage, unless one is in progress. Every buffered write may call this, so repeats are not logged. */
  begin(reason: string): void {
    if (!this.isActive) this.failed(reason, `cannot write results to ${this.#displayUrl}, buffering them: ${reason}`);
  }

  end(): void {
    this.recovered((seconds) => `results can be written again after ${seconds} s`);
  }
}
