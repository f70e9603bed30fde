/**
 * The progress of a run, with the task's `version` under which its job has started. Each write of a step, list or checkpoint
 * carries that version, so progress without one is from before the task had the option.
 */
import type { StoredProgress } from '../../../../backend/progress.ts';
import { merged } from '../../../../util/values/objects.ts';
import { Progress, type ProgressPorts, type WriteOptions } from '../../store/journal/call-progress.ts';
import { isEmptyCheckpoint } from '../../store/format/checkpoint-format.ts';
import { STEP_COUNT, VERSION_FIELD } from '../../store/format/journal-fields.ts';

export class VersionedProgress extends Progress {
  readonly #option: number | undefined;
  /** Resolves to undefined if no earlier run has stored anything. */
  #stored: Promise<number | undefined> | undefined;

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

  override async read(): Promise<StoredProgress> {
    const stored = await super.read();
    this.#stored ??= Promise.resolve(versionOf(stored));
    return stored;
  }

  override write(checkpoint: string, options: WriteOptions = {}): Promise<StoredProgress> {
    if (this.#option === undefined) return super.write(checkpoint, options);
    return this.storedVersion().then((version = this.#option) =>
      super.write(
        checkpoint,
        merged(options, { fields: merged(options.fields ?? {}, { [VERSION_FIELD]: String(version) }) }),
      ),
    );
  }
}

/** An early value, and the empty checkpoint of a job that was paused before its start, are no progress. */
function versionOf({ checkpoint, fields }: StoredProgress): number | undefined {
  const hasProgress = STEP_COUNT in fields || (checkpoint !== null && !isEmptyCheckpoint(checkpoint));
  return Number(fields[VERSION_FIELD]) || (hasProgress ? 1 : undefined);
}
