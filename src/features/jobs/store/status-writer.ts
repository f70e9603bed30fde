/** Writes a job's status to `job:meta:<id>`, and updates the sorted sets that list jobs by status. */
import { indexEntry } from './ending.ts';
import { readJobMessage } from '../../../protocol/job-message.ts';
import type { JobMeta } from './meta.ts';
import type { MessageRecord } from './record.ts';
import { readStatus, type JobStatus } from './status.ts';
import { nowIso, type JobStore } from './store.ts';

export interface StatusUpdate {
  readonly status: JobStatus;
  /** Receives the current meta and returns additional fields to write, or undefined to skip the update. */
  readonly change?: (meta: JobMeta) => Partial<JobMeta> | undefined;
  /** True to store the meta without a TTL, which is needed while the job is paused. */
  readonly isPersistent?: boolean;
}

/**
 * Writes a job's status to `job:meta:<id>` and to the sorted sets that list jobs by status. Does nothing if the job was
 * canceled.
 */
export async function writeJobStatus(
  store: JobStore,
  id: string,
  { task, headers, kwargs }: Pick<MessageRecord, 'task' | 'headers' | 'kwargs'>,
  { status, change = () => ({}), isPersistent = false }: StatusUpdate,
): Promise<void> {
  const { metadata, jobType, originalJobId } = readJobMessage(headers, kwargs);
  const updatedMeta = await store.changeMeta(
    id,
    (meta) => {
      const changes = change(meta);
      if (changes === undefined || readStatus(meta.status) === 'cancelled') return undefined;
      return {
        ...meta,
        task_name: meta.task_name ?? task,
        created_at: meta.created_at ?? meta.started_at ?? nowIso(),
        metadata: { ...metadata, ...meta.metadata },
        ...(jobType === null || meta.job_type != null ? {} : { job_type: jobType }),
        ...(originalJobId === null || meta.original_job_id != null ? {} : { original_job_id: originalJobId }),
        ...changes,
        status,
      };
    },
    { isPersistent },
  );
  if (updatedMeta !== null) await store.index.put([indexEntry(id, updatedMeta, status)]);
}
