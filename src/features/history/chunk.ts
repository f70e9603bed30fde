/**
 * Encodes and decodes the entries of the Redis streams that store the task history. Each entry is a chunk of task
 * events or of failed tasks, as compressed JSON.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import type { Change, TaskFacts, TaskRecord } from './record.ts';
import type { SecretNames } from '../../util/values/secret-names.ts';

/** A period during which no events were recorded. Both times are in Unix milliseconds. */
export interface Gap {
  /** The start of the gap. */
  readonly fromMs: number;
  /** The end of the gap. */
  readonly toMs: number;
  /**
   * The cause: no manager was recording, it had lost its connection, or events arrived faster than it could store them.
   */
  readonly reason: 'no-recorder' | 'disconnected' | 'fell-behind';
}

export interface Chunk {
  readonly changes: readonly Change[];
  readonly gaps: readonly Gap[];
  /** The setting with which `changes` were masked. Absent in the first form of a chunk, which is not masked. */
  readonly secretNames?: SecretNames;
  /** In the stream of failures: whole tasks, which replace earlier copies. */
  readonly failed?: readonly TaskRecord[];
  /** In the stream of failures: the ids of tasks that have run again. */
  readonly resolved?: readonly string[];
}

export function encodeChunk(chunk: Partial<Chunk>): Buffer {
  return deflateRawSync(JSON.stringify(chunk), { level: 3 });
}

const EMPTY: Chunk = { changes: [], gaps: [] };

/**
 * Decodes a stream entry. A corrupt entry is read as an empty chunk, so that the rest of the history stays readable.
 * @param aboutId - if given, only the gaps are returned, and the changes and failures that name this id
 */
export function decodeChunk(bytes: Buffer, aboutId?: string): Chunk {
  try {
    const json = inflateRawSync(bytes);
    if (aboutId !== undefined && !json.includes(JSON.stringify(aboutId)) && !json.includes('"gaps":[{')) return EMPTY;
    const chunk = { ...EMPTY, ...(JSON.parse(json.toString()) as Partial<Chunk>) };
    return aboutId === undefined ? chunk : excerptOf(chunk, aboutId);
  } catch {
    return EMPTY;
  }
}

function excerptOf({ changes, failed = [], ...rest }: Chunk, aboutId: string): Chunk {
  const namesIt = (id: string, { rootId, groupId, bodyId }: TaskFacts = {}): boolean =>
    [id, rootId, groupId, bodyId].includes(aboutId);
  return {
    ...rest,
    changes: changes.filter(([id, , , , facts]) => namesIt(id, facts)),
    failed: failed.filter((record) => namesIt(record.id, record)),
  };
}
