/**
 * Encodes and decodes the entries of the Redis streams that store the task history. Each entry is a batch of task
 * events or of failed tasks, as compressed JSON.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import type { Change, TaskRecord } from './record.ts';
import type { SecretNames } from './secret-names.ts';

/** A period during which no events were recorded. Both times are in Unix milliseconds. */
export interface Gap {
  readonly fromMs: number;
  readonly toMs: number;
  readonly reason: 'no-recorder' | 'disconnected' | 'fell-behind';
}

export interface Batch {
  readonly changes: readonly Change[];
  readonly gaps: readonly Gap[];
  /** The setting with which `changes` were masked. Absent in the batches of earlier releases. */
  readonly secretNames?: SecretNames;
  /** In the stream of failures: whole tasks, which replace earlier copies. */
  readonly failed?: readonly TaskRecord[];
  /** In the stream of failures: the ids of tasks that have run again. */
  readonly resolved?: readonly string[];
}

export function encodeBatch(batch: Partial<Batch>): Buffer {
  return deflateRawSync(JSON.stringify(batch), { level: 3 });
}

/**
 * Decodes a stream entry. A corrupt entry is read as an empty batch, so that the rest of the history stays readable.
 */
export function decodeBatch(bytes: Buffer): Batch {
  try {
    return { changes: [], gaps: [], ...(JSON.parse(inflateRawSync(bytes).toString()) as Partial<Batch>) };
  } catch {
    return { changes: [], gaps: [] };
  }
}
