/** Holds tasks by id within a share of the heap. The history's limits do not ensure that, because Redis has it compressed. */
import { heapLimitBytes } from '../../util/system/heap.ts';
import type { TaskRecord } from './record.ts';

const RECORD_BYTES = 500;
const STEP_BYTES = 120;

/** Its order is that in which the tasks were last set. Set a task again after a change of its record. */
export class TaskMap<Entry extends { readonly record: TaskRecord; bytes?: number }> extends Map<string, Entry> {
  readonly #maxBytes: number;
  #bytes = 0;

  constructor(shareOfHeap: number) {
    super();
    this.#maxBytes = shareOfHeap * heapLimitBytes();
  }

  override set(id: string, entry: Entry): this {
    const { args, kwargs, result, exception, traceback, steps } = entry.record;
    this.delete(id);
    entry.bytes = RECORD_BYTES + sizeOf(args) + sizeOf(kwargs) + sizeOf(result) + sizeOf(exception) + sizeOf(traceback);
    for (const step of steps) entry.bytes += STEP_BYTES + sizeOf(step.exception);
    this.#bytes += entry.bytes;
    return super.set(id, entry);
  }

  override delete(id: string): boolean {
    this.#bytes -= this.get(id)?.bytes ?? 0;
    return super.delete(id);
  }

  /** Drops the oldest tasks until the rest fits, and returns the last one that it has dropped. */
  trim(maxTasks = Infinity): Entry | undefined {
    let last;
    for (const [id, entry] of this) {
      if (this.#bytes <= this.#maxBytes && this.size <= maxTasks) break;
      this.delete(id);
      last = entry;
    }
    return last;
  }
}

/** One character beyond Latin-1 doubles the size of a whole string. */
function sizeOf(text: string | undefined): number {
  return typeof text === 'string' ? text.length * (/[\u0100-\uffff]/.test(text) ? 2 : 1) : 0;
}
