import { JobConflictError, type JobManager } from '../../src/index.ts';

/** Resumes a job as an operator who permits every repeat, for programs whose steps may overlap at random. */
export function resumeRepeating(manager: JobManager, id: string): Promise<string> {
  return manager.resumeJob(id).catch((error: unknown) => {
    if (!(error instanceof JobConflictError) || error.handledSteps.length === 0) throw error;
    return manager.resumeJob(id, { repeat: error.handledSteps.map(({ step }) => step) });
  });
}
