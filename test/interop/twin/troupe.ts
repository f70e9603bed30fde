/** A Python worker and a celeriac worker with identical tasks, each with its own Python producer. */
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose } from '../../support/fixture.ts';
import {
  findPython,
  launch,
  startPythonWorker,
  type CeleryVersion,
  type RunningWorker,
} from '../../support/processes.ts';
import { testRedis } from '../../support/redis.ts';
import { until } from '../../support/until.ts';
import { differences, normalised, withoutUnrun, type Normalised } from './compare.ts';
import { smaller, type Program } from './programs.ts';
import { Monitor, Stage } from './stage.ts';
import { twinApp } from './tasks.ts';

const APP = join(import.meta.dirname, 'twin_app.py');

/** How long a difference must persist to count. This allows for a busy machine. */
const PATIENCE_MS = 5000;

interface Answer {
  readonly answer?: unknown;
  readonly error?: string;
}

class Producer {
  readonly #process: RunningWorker;
  readonly #lines: AsyncIterator<string>;

  constructor(process: RunningWorker) {
    this.#process = process;
    this.#lines = createInterface({ input: process.child.stdout as NodeJS.ReadableStream })[Symbol.asyncIterator]();
  }

  async ask(order: object): Promise<Answer> {
    this.#process.child.stdin?.write(`${JSON.stringify(order)}\n`);
    const { value, done } = (await this.#lines.next()) as IteratorResult<string, undefined>;
    if (done === true) throw new Error(`the producer ended: ${this.#process.output()}`);
    return JSON.parse(value) as Answer;
  }
}

export interface Played {
  readonly theirs: Normalised;
  readonly ours: Normalised;
  readonly differences: readonly string[];
}

/** Returns the paths of the differences, with ids and list indexes masked. */
function placesOf({ differences: all }: Played): Set<string> {
  return new Set(
    all.map((text) =>
      (text.split(': ')[0] ?? '').replace(/[\da-f]{8}-[\da-f-]{27}|made\d+/gu, 'id').replace(/\.\d+/gu, '.n'),
    ),
  );
}

export class Troupe {
  #played = 0;

  readonly stages: readonly [Stage, Stage];
  readonly #producers: readonly [Producer, Producer];

  private constructor(stages: readonly [Stage, Stage], producers: readonly [Producer, Producer]) {
    this.stages = stages;
    this.#producers = producers;
  }

  static async gather(
    settings: Readonly<Record<string, unknown>> = {},
    celery: CeleryVersion = 'today',
  ): Promise<Troupe> {
    const server = await testRedis();
    const monitor = autoClose(new Monitor(server.port));
    const stages = [new Stage(server.freshDb(), monitor), new Stage(server.freshDb(), monitor)] as const;
    const [theirs, ours] = stages;
    const all = { result_extended: true, worker_send_task_events: true, ...settings };
    const folder = {
      PYTHONPATH: import.meta.dirname,
      PYTHONWARNINGS: 'ignore',
      INTEROP_PY_SETTINGS: JSON.stringify(all),
    };
    const produce = async ({ url }: Stage): Promise<Producer> => {
      const env = { ...process.env, ...folder, INTEROP_BROKER: url };
      return new Producer(await launch(findPython(celery) as string, [APP], env, null, 'pipe'));
    };
    const [, ...producers] = await Promise.all([
      startTestWorker(twinApp(ours.url, ours.redis, all), { concurrency: 1, hostname: 'w@h' }).then(autoClose),
      produce(theirs),
      produce(ours),
      startPythonWorker(
        { broker: theirs.url },
        {
          celery,
          app: 'twin_app',
          env: folder,
          args: ['-n', 'w@h', '-P', 'prefork', '-c', '1', '--without-heartbeat'],
        },
      ),
    ]);
    return new Troupe(stages, [producers[0], producers[1]]);
  }

  /** Runs the program on both workers, and returns the differences that remain once they are idle. */
  async play(program: Program, patienceMs = PATIENCE_MS): Promise<Played> {
    const number = (this.#played += 1);
    const sent = await Promise.all(this.#producers.map((producer) => producer.ask({ do: 'send', number, ...program })));
    let played: Played | undefined;
    const look = async (): Promise<boolean> => {
      const seen = await Promise.all(
        this.stages.map(async (stage, at) => {
          await stage.settled();
          const read = await this.#producers[at]?.ask({ do: 'read' });
          return normalised(await stage.seen(sent[at], read));
        }),
      );
      const [theirs, ours] = withoutUnrun(seen[0] as Normalised, seen[1] as Normalised);
      played = { theirs, ours, differences: differences(theirs, ours) };
      return played.differences.length === 0;
    };
    // A difference only counts if it persists until the timeout.
    await until('the same', look, patienceMs).catch(() => undefined);
    await Promise.all(this.stages.map((stage) => stage.clear()));
    return played as Played;
  }

  /** Shrinks the program to the smallest one found that still differs at one of the same paths. */
  async smallest(program: Program, played: Played, patienceMs = 500, tries = 100): Promise<[Program, Played]> {
    const places = placesOf(played);
    let left = tries;
    let best: [Program, Played] = [program, played];
    for (let isSmaller = true; isSmaller;) {
      isSmaller = false;
      for (const each of smaller(best[0])) {
        if ((left -= 1) < 0) return best;
        const now = await this.play(each, patienceMs);
        if (![...placesOf(now)].some((place) => places.has(place))) continue;
        best = [each, now];
        isSmaller = true;
        break;
      }
    }
    return best;
  }

  /** Runs Python code against each worker and returns both results. See `run` in twin_app.py. */
  run(code: string): Promise<readonly [theirs: unknown, ours: unknown]> {
    return Promise.all([this.#run(0, code), this.#run(1, code)]);
  }

  /** Runs Python code against the celeriac worker only, for cases in which Celery has a bug. */
  runAtOurs(code: string): Promise<unknown> {
    return this.#run(1, code);
  }

  async #run(at: 0 | 1, code: string): Promise<unknown> {
    const { answer, error } = await this.#producers[at].ask({ do: 'run', code });
    if (error !== undefined) throw new Error(error);
    return answer;
  }
}
