/** A run's access to its journal, which store/journal.ts describes. It reads the journal once, and writes each change. */
import type { KeyValue } from '../../../backend/key-value.ts';
import { dumps, loads } from '../../../protocol/serializers/json.ts';
import { writeCheckpoint } from '../store/checkpoint.ts';
import {
  LOOP_PREFIX,
  OWNER_PREFIX,
  parseStep,
  RESULT_PREFIX,
  STEP_COUNT,
  STEP_PREFIX,
  type JobStep,
} from '../store/journal.ts';
import type { JobKeys } from '../store/keys.ts';
import type { LoopStore } from './item-loop.ts';

export interface JournalPorts {
  readonly taskId: string;
  readonly taskName: string;
  readonly keys: JobKeys;
  readonly values: () => KeyValue | Promise<KeyValue>;
  readonly guard: (write: () => Promise<void>) => Promise<void>;
}

export class Journal {
  readonly #ports: JournalPorts;
  readonly #steps = new Map<string, { readonly field: string; readonly attempts: number }>();
  readonly #results = new Map<string, string>();
  readonly #owners = new Map<string, string>();
  /** The fields of each list and cursor, by its path. */
  readonly #loops = new Map<string, Map<string, string>>();
  #stepCount = 0;
  #loading: Promise<void> | undefined;

  constructor(ports: JournalPorts) {
    this.#ports = ports;
  }

  get isUsed(): boolean {
    return this.#loading !== undefined;
  }

  /** The encoded results of the steps that earlier runs finished, by name. */
  get results(): ReadonlyMap<string, string> {
    return this.#results;
  }

  load(): Promise<void> {
    return (this.#loading ??= this.#read());
  }

  /** Forgets what was read, after the stored journal was deleted. */
  reset(): void {
    this.#results.clear();
    this.#owners.clear();
    this.#loops.clear();
  }

  attemptsOf(name: string): number {
    return this.#steps.get(name)?.attempts ?? 0;
  }

  /** Reserves a step's name for the scope at `path`, unless it is already reserved. */
  async reserveName(name: string, path: string): Promise<void> {
    await this.load();
    if (this.#owners.has(name)) return;
    this.#owners.set(name, path);
    await this.#write({ [OWNER_PREFIX + name]: path }, []);
  }

  allowsName(name: string, path: string): boolean {
    return (this.#owners.get(name) ?? path) === path;
  }

  /** Records a step. Its result atomically replaces the progress of its lists and cursors, which `loops` names. */
  saveStep(step: JobStep, result?: string, loops: readonly string[] = []): Promise<void> {
    const { name, attempts } = step;
    const field = this.#steps.get(name)?.field ?? `${STEP_PREFIX}${this.#stepCount++}`;
    this.#steps.set(name, { field, attempts });
    const results = result === undefined ? {} : { [RESULT_PREFIX + name]: result };
    return this.#write({ [field]: JSON.stringify(step), ...results }, loops);
  }

  /** Returns the store of one list or cursor. */
  loop(path: string): LoopStore {
    const own = LOOP_PREFIX + path;
    const saveWithResults: LoopStore['saveWithResults'] = (data, results) => {
      const fields = { [own]: dumps(data) };
      for (const [id, text] of Object.entries(results)) fields[`${own}\n${id}`] = text;
      for (const [field, text] of Object.entries(fields)) this.#fieldsOf(path).set(field, text);
      return this.#write(fields, []);
    };
    return {
      load: () => this.load().then(() => loads(this.#fieldsOf(path).get(own) ?? 'null')),
      save: (data) => saveWithResults(data, {}),
      saveWithResults,
      loadResults: async () => {
        const items = [...this.#fieldsOf(path)].filter(([field]) => field !== own);
        return Object.fromEntries(items.map(([field, text]) => [field.slice(own.length + 1), text]));
      },
    };
  }

  dropLoops(paths: readonly string[]): Promise<void> {
    return this.#write({}, paths);
  }

  #fieldsOf(path: string): Map<string, string> {
    const fields = this.#loops.get(path) ?? new Map<string, string>();
    this.#loops.set(path, fields);
    return fields;
  }

  async #read(): Promise<void> {
    const { values, keys, taskId } = this.#ports;
    for (const [field, text] of Object.entries(await (await values()).getFields(keys.results(taskId)))) {
      if (field === STEP_COUNT) this.#stepCount = Number(text);
      else if (field.startsWith(RESULT_PREFIX)) this.#results.set(field.slice(RESULT_PREFIX.length), text);
      else if (field.startsWith(OWNER_PREFIX)) this.#owners.set(field.slice(OWNER_PREFIX.length), text);
      else if (field.startsWith(LOOP_PREFIX)) {
        const [path = ''] = field.slice(LOOP_PREFIX.length).split('\n', 1);
        this.#fieldsOf(path).set(field, text);
      } else if (field.startsWith(STEP_PREFIX)) {
        const step = parseStep(text);
        if (step !== null) this.#steps.set(step.name, { field, attempts: step.attempts });
      }
    }
  }

  #write(fields: Readonly<Record<string, string>>, droppedLoops: readonly string[]): Promise<void> {
    const { values, keys, taskId, taskName, guard } = this.#ports;
    const drop = droppedLoops.flatMap((path) => [...this.#fieldsOf(path).keys()]);
    for (const path of droppedLoops) this.#loops.delete(path);
    // Python's job managers resume only a job that has a checkpoint, so store an empty one if there is none.
    return guard(async () =>
      (await values()).setWithFields(
        keys.checkpoint(taskId),
        writeCheckpoint(taskName, null),
        keys.results(taskId),
        { ...fields, [STEP_COUNT]: String(this.#stepCount) },
        keys.settings.checkpointSeconds,
        { keepsValue: true, drop },
      ),
    );
  }
}
