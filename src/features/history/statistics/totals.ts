/** Adds up the buckets of a period and of the one before, by name, in one pass over their encoded rows. */
import { secondsOf } from './histogram.ts';
import { addEncoded, pointOf, RUNS_BY_NAME, type Runs } from './runs.ts';
import { visitBucket } from './table.ts';

interface Series {
  readonly count: number[];
  readonly failed: number[];
  readonly p95: (number | null)[];
}

/** The encoded sums of a name. They are empty if the name did not run in that period. */
interface Sums {
  /** The name's position in the points of a step. */
  readonly index: number;
  readonly current: number[];
  readonly previous: number[];
}

/** A point has the finished tasks, the failed tasks, and the bin of p95 plus 1, so that 0 stands for no run times. */
const POINT_LENGTH = 3;

export class Totals {
  readonly #byName = new Map<string, Sums>();
  readonly #rest: number[] = [];
  /** For each step of the period, the points of all names. */
  readonly #steps: Float64Array[] = [];
  readonly #detailedName: string | undefined;
  /** For each step of the period, the runs of the detailed name. */
  readonly detailed: Runs[] = [];

  /** @param detailedName - a name whose rows are kept whole, which would take too much memory for all names */
  constructor(detailedName?: string) {
    this.#detailedName = detailedName;
  }

  /** Adds a bucket of the period before. */
  addPrevious(bytes: Buffer | null): void {
    visitBucket(bytes, (name, row) => {
      if (name !== null) addEncoded(this.#sumsOf(name).previous, row);
    });
  }

  /** Adds the next bucket of the period. */
  addStep(bytes: Buffer | null): void {
    let points = new Float64Array(POINT_LENGTH * this.#byName.size);
    let detailed: number[] = [];
    visitBucket(bytes, (name, row) => {
      if (name === this.#detailedName) detailed = [...row];
      const sums = name === null ? undefined : this.#sumsOf(name);
      addEncoded(sums?.current ?? this.#rest, row);
      if (sums === undefined) return;
      const at = POINT_LENGTH * sums.index;
      if (at >= points.length) points = withLength(points, 2 * (at + POINT_LENGTH));
      const { finished, failed, p95Bin } = pointOf(row);
      points[at] = finished;
      points[at + 1] = failed;
      points[at + 2] = p95Bin + 1;
    });
    this.#steps.push(points);
    this.detailed.push(RUNS_BY_NAME.decode(detailed));
  }

  /** The runs of the period that had no room for their names. */
  get rest(): Runs {
    return RUNS_BY_NAME.decode(this.#rest);
  }

  /** Yields each name that ran in either period. */
  *rows(): Generator<{ name: string; current: Runs; previous: Runs | null }> {
    for (const [name, { current, previous }] of this.#byName) {
      yield {
        name,
        current: RUNS_BY_NAME.decode(current),
        previous: previous.length === 0 ? null : RUNS_BY_NAME.decode(previous),
      };
    }
  }

  seriesOf(name: string): Series {
    const at = POINT_LENGTH * (this.#byName.get(name)?.index ?? Infinity);
    const column = (offset: number): number[] => this.#steps.map((points) => points[at + offset] ?? 0);
    return {
      count: column(0),
      failed: column(1),
      p95: column(2).map((bin) => (bin === 0 ? null : secondsOf(bin - 1))),
    };
  }

  #sumsOf(name: string): Sums {
    return this.#byName.getOrInsertComputed(name, () => ({ index: this.#byName.size, current: [], previous: [] }));
  }
}

function withLength(numbers: Float64Array, length: number): Float64Array<ArrayBuffer> {
  const longer = new Float64Array(length);
  longer.set(numbers);
  return longer;
}
