/** Returns the log message that explains why a job stopped or did not start. */
import { sentences } from '../../../log.ts';
import type { Shelving } from '../store/store.ts';
import type { Request } from '../../../worker/request/request.ts';

export function jobStopMessage(reason: Exclude<Shelving, 'runs on'>, { name, id }: Request): string {
  switch (reason) {
    case 'shelved':
      return sentences.taskPaused(name, id);
    case 'cancelled':
      return sentences.taskRevoked(name, id);
    case 'copy':
      return `Task ${name}[${id}] continues under another id`;
  }
}
