/**
 * The progress of a run, with the task's `version` under which its job has started. Each write of a step, list or checkpoint
 * carries that version, so progress without one is from before the task had the option. The first run also stores its format.
 */
import type { Field, StoredProgress } from '../../../../backend/progress.ts';
import { Progress, type ProgressPorts, type WriteOptions } from '../../store/journal/call-progress.ts';
import { isEmptyCheckpoint } from '../../store/format/checkpoint-format.ts';
import { FORMAT_FIELD, STEP_COUNT, VERSION_FIELD } from '../../store/format/journal-fields.ts';

const FORMAT: Field = [FORMAT_FIELD, '16'];

export class VersionedProgress extends Progress {
  readonly #option: number | undefined;
  /** Resolves to undefined if no earlier run has stored anything. */
  #stored: Promise<number | undefined> | undefined;
  /** True if this run has found no progress. Undefined until it has looked. */
  #isFirst: boolean | undefined;

  /** @param option - the task's present `version` */
  constructor(ports: ProgressPorts, option: number | undefined) {
    super(ports);
    this.#option = option;
  }

  /** Returns the version of an earlier run's progress, or undefined if there is none. */
  storedVersion(): Promise<number | undefined> {
    return (this.#stored ??= Promise.all([this.readCheckpoint(), this.readSome([VERSION_FIELD, STEP_COUNT])]).then(
      ([checkpoint, fields]) => versionOf({ checkpoint, fields }),
    ));
  }

  /** Call this if the start of the job has found no progress, which spares the run its read. */
  noteBlank(): void {
    this.#isFirst = true;
  }

  /** Resolves to true if the job has progress that a release before 2.0, or Python, has begun. */
  async isBegunBy1x(): Promise<boolean> {
    if (this.#isFirst === true || (await this.storedVersion()) === undefined) return false;
    return !(FORMAT_FIELD in (await this.readSome([FORMAT_FIELD])));
  }

  override async readCheckpoint(): Promise<string | null> {
    const text = await super.readCheckpoint();
    // An empty checkpoint comes either from a journal or from a pause before the start. Only the journal is progress.
    this.#isFirst ??=
      text === null || (isEmptyCheckpoint(text) && !(STEP_COUNT in (await this.readSome([STEP_COUNT]))));
    return text;
  }

  override async read(): Promise<StoredProgress> {
    const stored = await super.read();
    this.#stored ??= Promise.resolve(versionOf(stored));
    this.#isFirst ??= versionOf(stored) === undefined;
    return stored;
  }

  override write(checkpoint: string, options?: WriteOptions): Promise<StoredProgress> {
    const format = this.#isFirst === true ? [FORMAT] : [];
    if (this.#option === undefined) return super.write(checkpoint, options, format);
    return this.storedVersion().then((version = this.#option) =>
      super.write(checkpoint, options, [...format, [VERSION_FIELD, String(version)]]),
    );
  }

  override clear(): Promise<void> {
    this.#isFirst = true;
    return super.clear();
  }
}

/** An early value, and the empty checkpoint of a job that was paused before its start, are no progress. */
function versionOf({ checkpoint, fields }: StoredProgress): number | undefined {
  const hasProgress = STEP_COUNT in fields || (checkpoint !== null && !isEmptyCheckpoint(checkpoint));
  return Number(fields[VERSION_FIELD]) || (hasProgress ? 1 : undefined);
}
