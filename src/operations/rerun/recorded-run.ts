/** Finds the record that a dead worker has left of a lost task's run (broker/leases/run-records.ts). */
import { RunRecords } from '../../broker/leases/run-records.ts';
import type { Envelope } from '../../protocol/envelope.ts';
import { asFirstAttempt } from '../../protocol/first-attempt.ts';
import { validateEnvelope } from '../../protocol/validate-envelope.ts';
import type { OperationsPorts } from '../base/ports.ts';

export interface RecordedMessage {
  readonly taskName: string;
  readonly queue: string;
  /** The task's message, in the form of a first attempt. */
  readonly envelope: Envelope;
  /** Deletes the record, so that no worker fails the task. Returns false if one has begun to. */
  readonly discard: () => Promise<boolean>;
}

/** Returns null if the task was lost with a Python worker, or its run has no record. */
export async function recordedMessageOf(
  { redis, settings }: OperationsPorts,
  id: string,
): Promise<RecordedMessage | null> {
  const records = new RunRecords(redis, settings.keys);
  const runs = (await records.all()).filter((run) => run.id === id).sort((a, b) => a.startedAtMs - b.startedAtMs);
  const latest = runs.at(-1);
  const raw = latest === undefined ? null : await records.read(latest);
  if (latest === undefined || raw === null) return null;
  const discard = async (): Promise<boolean> => {
    for (const run of runs) {
      if (!(await records.take(run))) return false;
      await records.delete(run);
    }
    return true;
  };
  const { envelope } = validateEnvelope(asFirstAttempt(raw));
  return { taskName: latest.task, queue: latest.queue, envelope, discard };
}
