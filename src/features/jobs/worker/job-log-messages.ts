/** The log messages that explain why a job stopped or did not start. */
import { sentences } from '../../../log.ts';
import type { Shelving } from '../store/access/actions.ts';
import type { Request } from '../../../worker/request/request.ts';

export function jobStopMessage(reason: Exclude<Shelving, 'runs on'>, { name, id }: Request): string {
  switch (reason) {
    case 'shelved':
      return sentences.taskPaused(name, id);
    case 'cancelled':
      return sentences.taskRevoked(name, id);
    case 'resumed':
      return `Task ${name}[${id}] continues under another id`;
  }
}

export function takenIdMessage(reason: 'cancelled' | 'resumed', { name, id }: Request): string {
  const job = `a job that was ${reason}`;
  return `Job ${name}[${id}] is discarded, because its id belongs to ${job}. Send it with a new id. For a recurring job, use the option "unique" instead of a fixed id`;
}
