/**
 * Makes the worker aware of receivers that exist only in pool children, because `worker_process_init` has connected
 * them there. The worker asks a child to send the signals after a run only if they have receivers, so it connects one
 * that does nothing.
 */
import { OUTCOME_SIGNALS } from '../../../tasks/run-signals.ts';

export class ChildReceivers {
  readonly #standIn = (): void => undefined;

  /** @param names - the signals that have receivers in a child, separated by commas. */
  add(names: string): void {
    const listened = names.split(',');
    for (const signal of OUTCOME_SIGNALS) if (listened.includes(signal.name)) signal.connect(this.#standIn);
  }

  clear(): void {
    for (const signal of OUTCOME_SIGNALS) signal.disconnect(this.#standIn);
  }
}
