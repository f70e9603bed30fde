/** Writes the changes that a run makes to its journal within one tick in one call, and so atomically. */
import { writeCheckpoint } from '../store/checkpoint-format.ts';
import type { Progress } from '../store/call-progress.ts';

export interface JournalPorts {
  readonly taskName: string;
  readonly progress: Progress;
  readonly guard: <T>(write: () => Promise<T>) => Promise<T | undefined>;
}

/** The new text of each field, or undefined to delete it. */
export type Changes = Iterable<readonly [field: string, text: string | undefined]>;

interface Chunk {
  readonly changes: Map<string, string | undefined>;
  readonly unlessPaused: boolean;
  readonly written: Promise<boolean | undefined>;
  characters: number;
}

/** A chunk takes no further changes beyond these sizes, so that it does not block Redis. */
const MAX_FIELDS = 1000;
const MAX_CHARACTERS = 1_048_576;

export class JournalWriter {
  readonly #ports: JournalPorts;
  #chunk: Chunk | undefined;
  #emptyCheckpoint: string | undefined;

  constructor(ports: JournalPorts) {
    this.#ports = ports;
  }

  /** Resolves to true if the changes were written, and to false if `unlessPaused` has prevented that. */
  write(changes: Changes, unlessPaused = false): Promise<boolean | undefined> {
    let chunk = this.#chunk;
    if (chunk?.unlessPaused !== unlessPaused || chunk.changes.size > MAX_FIELDS || chunk.characters > MAX_CHARACTERS)
      chunk = this.#chunk = this.#begin(unlessPaused);
    for (const [field, text] of changes) {
      chunk.changes.set(field, text);
      chunk.characters += text?.length ?? 0;
    }
    return chunk.written;
  }

  #begin(unlessPaused: boolean): Chunk {
    const { progress, taskName, guard } = this.#ports;
    const changes: Chunk['changes'] = new Map();
    const endOfTick = new Promise((resolve) => process.nextTick(resolve)).then(() => {
      if (this.#chunk?.changes === changes) this.#chunk = undefined;
    });
    const written = guard(async () => {
      await endOfTick;
      const [fields, drop] = [{} as Record<string, string>, [] as string[]];
      for (const [field, text] of changes) {
        if (text === undefined) drop.push(field);
        else fields[field] = text;
      }
      // Python's job managers resume only a job that has a checkpoint, so store an empty one if there is none.
      const checkpoint = (this.#emptyCheckpoint ??= writeCheckpoint(taskName, null));
      return progress.write(checkpoint, { keepsCheckpoint: true, fields, drop, unlessPaused });
    });
    return { changes, unlessPaused, written, characters: 0 };
  }
}
