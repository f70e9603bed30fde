/**
 * Stores the task states that no event has reported. They must be stored because their evidence passes: results expire,
 * and workers leave.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import type { RedisPort } from '../../redis/base/port.ts';
import type { HistoryKeys } from './keys.ts';
import type { HistoryState, TaskRecord } from './record.ts';
import { isSameVerdict, reasonOfNote, type StateReason } from './verdict.ts';
import { ChunkReader } from './chunk-reader.ts';

export interface Finding {
  readonly id: string;
  /** The task's events at the time of the finding (see `basisOf`). A later event invalidates the finding. */
  readonly basis: string;
  readonly state: HistoryState;
  readonly worker: string | null;
  /** Null if the finding only confirms that the task still ran after a gap in the recording. */
  readonly note: string | null;
  readonly reason?: StateReason | undefined;
  readonly exception?: string;
  /** When the task entered the state if that is known, and otherwise `foundAtMs`. */
  readonly atMs: number;
  readonly foundAtMs: number;
}

/** Maximum number of consecutive findings that are kept for a task. */
const MAX_PER_TASK = 8;

export function basisOf({ recordedAtMs = 0, state, atMs }: TaskRecord): string {
  return `${recordedAtMs}:${state}:${atMs}`;
}

export class Findings {
  readonly #redis: RedisPort;
  readonly #key: string;
  readonly #byTask = new Map<string, readonly Finding[]>();
  readonly #reader: ChunkReader;
  /** Increases with each new finding. */
  revision = 0;
  /** The number of tasks at which all of them are next compared with the history. */
  #nextSweepSize = 0;

  constructor(redis: RedisPort, keys: HistoryKeys) {
    this.#redis = redis;
    this.#key = keys.findings;
    this.#reader = new ChunkReader(redis, keys.findings);
  }

  /** Returns the findings that are newer than the task's events, oldest first. */
  of(task: TaskRecord): readonly Finding[] {
    const findings = this.#byTask.get(task.id);
    return findings !== undefined && findings[0]?.basis === basisOf(task) ? findings : [];
  }

  /** Adds a finding for this process only. */
  remember(finding: Finding): void {
    const known = this.#byTask.get(finding.id) ?? [];
    if (known.some(({ foundAtMs }) => foundAtMs >= finding.foundAtMs)) return;
    const earlier = known.filter(({ basis }) => basis === finding.basis);
    if (finding.reason !== undefined && isSameVerdict(finding, earlier.at(-1))) return;
    this.revision += 1;
    this.#byTask.set(finding.id, [...earlier, finding].slice(-MAX_PER_TASK));
  }

  /**
   * Stores findings for all readers.
   * @param sinceMs - time of the oldest event in the history. Findings from before it are deleted.
   */
  async store(findings: readonly Finding[], sinceMs: number, maxAgeSeconds: number): Promise<void> {
    if (findings.length === 0) return;
    await this.#redis.transaction([
      ['XADD', this.#key, 'MINID', sinceMs, '*', 'findings', deflateRawSync(JSON.stringify(findings))],
      ['PEXPIRE', this.#key, Math.ceil(maxAgeSeconds * 1000)],
    ]);
  }

  /** Reads the new findings, and forgets those whose tasks have left the history. */
  async refresh(isKnown: (taskId: string) => boolean): Promise<void> {
    await this.#reader.readNew((bytes) => {
      for (const finding of decode(bytes)) this.remember(finding);
    });
    // Tasks do not leave in order, because failures are kept longer. Sweeping only after the number has doubled keeps
    // the cost per finding constant.
    if (this.#byTask.size < this.#nextSweepSize) return;
    for (const id of this.#byTask.keys()) if (!isKnown(id)) this.#byTask.delete(id);
    this.#nextSweepSize = 2 * this.#byTask.size;
  }
}

/** A corrupt entry is read as empty, so that the others stay readable. */
function decode(bytes: Buffer): readonly Finding[] {
  try {
    return (JSON.parse(inflateRawSync(bytes).toString()) as Finding[])
      .filter(({ id }) => typeof id === 'string')
      .map((finding) => ({ ...finding, reason: finding.reason ?? reasonOfNote(finding.note) }));
  } catch {
    return [];
  }
}
