/** Composes the task's context: the core's class gets the members of the features. */
import { JOB_MEMBERS } from '../features/jobs/run/context.ts';
import { TaskContext } from '../tasks/context/context.ts';
import { OPEN_BATCHES, openBatches } from '../features/batches/open-batches.ts';

// Brings the types of those members into the declarations of every entry that imports this file.
export type { JOB_MEMBERS };

for (const [name, member] of Object.entries(Object.getOwnPropertyDescriptors(JOB_MEMBERS)))
  Object.defineProperty(TaskContext.prototype, name, { ...member, enumerable: false });
Object.defineProperty(TaskContext.prototype, OPEN_BATCHES, { get: openBatches, configurable: true });
