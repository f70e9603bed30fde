/**
 * Encodes and decodes the entries of the Redis stream that stores the task history. Each entry is a batch of task
 * events as compressed JSON.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import type { Change } from './record.ts';

/** A period during which no events were recorded. Both times are in Unix milliseconds. */
export interface Gap {
  readonly fromMs: number;
  readonly toMs: number;
  readonly reason: 'no-recorder' | 'disconnected' | 'fell-behind';
}

export interface Batch {
  readonly changes: readonly Change[];
  readonly gaps: readonly Gap[];
}

export function encodeBatch(batch: Batch): Buffer {
  return deflateRawSync(JSON.stringify(batch), { level: 3 });
}

/**
 * Decodes a stream entry. A corrupt entry is read as an empty batch, so that the rest of the history stays readable.
 */
export function decodeBatch(bytes: Buffer): Batch {
  try {
    const { changes = [], gaps = [] } = JSON.parse(inflateRawSync(bytes).toString()) as Partial<Batch>;
    return { changes, gaps };
  } catch {
    return { changes: [], gaps: [] };
  }
}
