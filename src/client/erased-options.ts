/** Warns if a call's `undefined` erases an option of its task. That stays so, because programs may rely on it. */
import { warnOnce, type ValueOwner } from '../log/warn-once.ts';
import type { SendOptions } from './send.ts';

/** The options that a worker does not take from the task itself. */
const ERASABLE = ['queue', 'exchange', 'routingKey', 'priority', 'expires', 'serializer', 'compression'] as const;

/** @param sent - the task's own options, with those of the call spread over them */
export function warnOfErased(app: Pick<ValueOwner, 'logger'>, name: string, own: SendOptions, sent: SendOptions): void {
  for (const option of ERASABLE) {
    if (own[option] === undefined || sent[option] !== undefined) continue;
    const problem = `a call has "${option}: undefined", so it is sent without the task's own ${option}`;
    warnOnce({ name, logger: app.logger }, `${problem}. To keep that, leave the option out`);
  }
}
