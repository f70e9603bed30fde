/** Reads how much of V8's heap is free, and estimates how much of it a value takes. */
import { getHeapStatistics } from 'node:v8';

const POINTER_BYTES = 8;
/** The header of a string, or a boxed number. */
const SCALAR_BYTES = 16;
const OBJECT_BYTES = 56;
/** An entry of a hash table. Properties of objects that share their shape take less. */
const ENTRY_BYTES = 32;
/** Only this many objects are recognized if they occur again, so that the estimate itself needs little memory. */
const MAX_REMEMBERED = 10_000;

/** Returns how many bytes of long-lived data fit into this thread's heap. */
export function heapLimitBytes(): number {
  // V8's figure includes the space for new objects, which can be larger than a small old space.
  const options = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ');
  const given = [...options.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/gu)].at(-1)?.[1];
  return Math.min(getHeapStatistics().heap_size_limit, Number(given) * 2 ** 20 || Infinity);
}

export function freeHeapBytes(): number {
  return heapLimitBytes() - getHeapStatistics().used_heap_size;
}

/**
 * Returns the size above which a JSON text cannot be parsed, because the text and its value are in the heap together.
 * The used heap may be mostly garbage, so at least half of the heap counts as free.
 */
export function maxParsableBytes(): number {
  const free = freeHeapBytes();
  return Math.floor(Math.max(free, heapLimitBytes() / 2) / 2);
}

/**
 * Estimates the memory of decoded data, rather too high than too low.
 *
 * @param maxBytes - counting stops above this size. That also bounds the time for shared objects and cycles, which
 * pickle, YAML and custom decoders can produce.
 */
export function estimateBytes(root: unknown, maxBytes: number): number {
  const seen = new Set<object>();
  const pending: object[] = [];
  let bytes = 0;
  const add = (value: unknown): void => {
    bytes += POINTER_BYTES;
    if (typeof value === 'string') bytes += SCALAR_BYTES + 2 * value.length;
    else if (typeof value !== 'object') bytes += Number.isInteger(value) ? 0 : SCALAR_BYTES;
    else if (value !== null && !seen.has(value)) {
      if (seen.size < MAX_REMEMBERED) seen.add(value);
      bytes += OBJECT_BYTES;
      pending.push(value);
    }
  };
  add(root);
  for (let value; (value = pending.pop()) !== undefined;) {
    if (bytes > maxBytes) break;
    if (ArrayBuffer.isView(value)) bytes += value.byteLength;
    else if (Array.isArray(value) || value instanceof Set || value instanceof Map) for (const item of value) add(item);
    else {
      for (const key of Object.keys(value)) {
        bytes += ENTRY_BYTES + key.length;
        add((value as Record<string, unknown>)[key]);
      }
    }
  }
  return bytes;
}
