/** A run's access to its journal, which store/journal-fields.ts describes. It reads the journal once, and writes each change. */
import { dumps, loads } from '../../../protocol/serializers/json.ts';
import { writeCheckpoint } from '../store/checkpoint-format.ts';
import {
  CALLS_PREFIX,
  LOOP_PREFIX,
  OWNER_PREFIX,
  parseStep,
  RESULT_PREFIX,
  STEP_COUNT,
  STEP_PREFIX,
  type ChildCall,
  type JobStep,
} from '../store/journal-fields.ts';
import type { Progress } from '../store/call-progress.ts';
import type { LoopStore } from './item-loop.ts';

export interface JournalPorts {
  readonly taskName: string;
  readonly progress: Progress;
  readonly guard: <T>(write: () => Promise<T>) => Promise<T | undefined>;
}

/** The fields of one write. `#write` adds to them. */
type Fields = Record<string, string>;

export class Journal {
  readonly #ports: JournalPorts;
  readonly #steps = new Map<string, { readonly field: string; readonly step: JobStep }>();
  readonly #calls = new Map<string, readonly ChildCall[]>();
  readonly #results = new Map<string, string>();
  readonly #owners = new Map<string, string>();
  /** The fields of each list and cursor, by its path. */
  readonly #loops = new Map<string, Map<string, string>>();
  #stepCount = 0;
  #mayBePaused = false;
  #emptyCheckpoint: string | undefined;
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
    this.#calls.clear();
    this.#loops.clear();
  }

  stepOf(name: string): JobStep | undefined {
    return this.#steps.get(name)?.step;
  }

  calls(): ReadonlyMap<string, readonly ChildCall[]> {
    return this.#calls;
  }

  /** Records a step's calls. A new call is a new attempt of the step. */
  async saveCalls(name: string, calls: readonly ChildCall[]): Promise<void> {
    const known = this.#steps.get(name);
    const last = calls.at(-1);
    const fields = { [CALLS_PREFIX + name]: dumps(calls) };
    this.#calls.set(name, [...calls]);
    if (known !== undefined && last !== undefined && last.id !== known.step.taskId) {
      const isNew = !last.isSent && known.step.taskId !== undefined;
      const step = { ...known.step, taskId: last.id, attempts: known.step.attempts + (isNew ? 1 : 0) };
      Object.assign(fields, this.#setStep(step));
    }
    await this.#write(fields, []);
  }

  /** Keeps the result of a step that this run has finished, for another start of the step around it. */
  remember(name: string, result: string): void {
    this.#results.set(name, result);
  }

  /** Reserves a step's name for the block at `path`, unless it is already reserved. */
  async reserveName(name: string, path: string): Promise<void> {
    await this.load();
    if (this.#owners.has(name)) return;
    this.#owners.set(name, path);
    await this.#write({ [OWNER_PREFIX + name]: path }, []);
  }

  allowsName(name: string, path: string): boolean {
    return (this.#owners.get(name) ?? path) === path;
  }

  /**
   * Records the start of a step, unless `pausePoint` throws. The write itself checks for a pause, so `pausePoint` is only
   * called, in an exchange of its own, once that check has found a sign of one.
   */
  async startStep(step: JobStep, pausePoint: () => Promise<void>): Promise<void> {
    if (!this.#mayBePaused && (await this.#write(this.#setStep(step), [], true)) === true) return;
    this.#mayBePaused = true;
    await pausePoint();
    await this.saveStep(step);
  }

  /** Records a step. Its result atomically replaces the progress of its lists and cursors, which `loops` names. */
  saveStep(step: JobStep, result?: string, loops: readonly string[] = []): Promise<unknown> {
    const fields = this.#setStep(step);
    if (result !== undefined) {
      fields[RESULT_PREFIX + step.name] = result;
      this.#calls.delete(step.name);
    }
    return this.#write(fields, loops);
  }

  /** Returns the store of one list or cursor. */
  loop(path: string): LoopStore {
    const own = LOOP_PREFIX + path;
    const saveWithResults: LoopStore['saveWithResults'] = async (data, results) => {
      const fields = { [own]: dumps(data) };
      for (const [id, text] of Object.entries(results)) fields[`${own}\n${id}`] = text;
      for (const [field, text] of Object.entries(fields)) this.#fieldsOf(path).set(field, text);
      await this.#write(fields, []);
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

  async dropLoops(paths: readonly string[]): Promise<void> {
    await this.#write({}, paths);
  }

  /** Returns the field to write. */
  #setStep(step: JobStep): Fields {
    const field = this.#steps.get(step.name)?.field ?? `${STEP_PREFIX}${this.#stepCount++}`;
    this.#steps.set(step.name, { field, step });
    return { [field]: JSON.stringify(step) };
  }

  #fieldsOf(path: string): Map<string, string> {
    const fields = this.#loops.get(path) ?? new Map<string, string>();
    this.#loops.set(path, fields);
    return fields;
  }

  async #read(): Promise<void> {
    for (const [field, text] of Object.entries(await this.#ports.progress.readFields())) {
      if (field === STEP_COUNT) this.#stepCount = Number(text);
      else if (field.startsWith(RESULT_PREFIX)) this.#results.set(field.slice(RESULT_PREFIX.length), text);
      else if (field.startsWith(OWNER_PREFIX)) this.#owners.set(field.slice(OWNER_PREFIX.length), text);
      else if (field.startsWith(CALLS_PREFIX))
        this.#calls.set(field.slice(CALLS_PREFIX.length), loads(text) as ChildCall[]);
      else if (field.startsWith(LOOP_PREFIX)) {
        const [path = ''] = field.slice(LOOP_PREFIX.length).split('\n', 1);
        this.#fieldsOf(path).set(field, text);
      } else if (field.startsWith(STEP_PREFIX)) {
        const step = parseStep(text);
        if (step !== null) this.#steps.set(step.name, { field, step });
      }
    }
  }

  /** Resolves to true if the fields were written. */
  #write(fields: Fields, droppedLoops: readonly string[], unlessPaused = false): Promise<boolean | undefined> {
    const { progress, taskName, guard } = this.#ports;
    const drop = droppedLoops.flatMap((path) => [...this.#fieldsOf(path).keys()]);
    for (const path of droppedLoops) this.#loops.delete(path);
    fields[STEP_COUNT] = String(this.#stepCount);
    // Python's job managers resume only a job that has a checkpoint, so store an empty one if there is none.
    const checkpoint = (this.#emptyCheckpoint ??= writeCheckpoint(taskName, null));
    return guard(() => progress.write(checkpoint, { keepsCheckpoint: true, fields, drop, unlessPaused }));
  }
}
