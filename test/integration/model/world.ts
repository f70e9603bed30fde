/** Does the model's actions with a real client, workers and Redis, and reports what a user can see of each call. */
import { appendFileSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { Celeriac, chord, JobManager, type TaskOptions, type Whereabouts } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { FAIR_CONCURRENCY, type Action, type Kind, type Setup } from './model.ts';

export interface Sight {
  readonly why: Whereabouts;
  /** The living worker that `why` names. */
  readonly worker: number | null;
  readonly runs: number;
  /** The worker of its last run. */
  readonly startedBy: number | undefined;
  /** What its caller gets. */
  readonly state: string;
  readonly value: unknown;
  readonly body: string | null;
}

/** `first` is the caller's id. A resumed job has another `current` id. */
interface Ids {
  readonly first: string;
  current: string;
  readonly body: string | null;
}

const QUEUE = 'celery';
const BRIEF_MS = 150;
const keys = new BrokerKeys();
const SETTINGS = {
  task_dead_letter_queue: 'failed',
  celeriac_lease_seconds: 60,
  celeriac_recovery_interval: 0.2,
  // Else tasks that were redelivered after a kill would run one at a time.
  celeriac_max_crashes: 0,
};

export class World {
  readonly #url: string;
  readonly #setup: Setup;
  readonly #folder = mkdtempSync(join(tmpdir(), 'celeriac-model-'));
  readonly #tasks: Record<string, TaskOptions>;
  readonly #app: Celeriac;
  /** An app that knows no task and only the one queue, as the command line is. */
  readonly #operator: Celeriac;
  readonly #manager: JobManager;
  readonly #redis: RedisPort;
  readonly #ids = new Map<string, Ids>();
  /** Repeats a debounced call with this many seconds to wait, and returns its id. */
  readonly #debounced = new Map<string, (wait: number) => Promise<string>>();
  /** The last process of each worker. */
  readonly #workers = new Map<number, RunningWorker>();
  readonly #processes: RunningWorker[] = [];

  constructor(url: string, setup: Setup) {
    this.#url = url;
    this.#setup = setup;
    this.#redis = testPort(url);
    [this.#app, this.#operator] = [appOf(url), appOf(url)];
    this.#manager = new JobManager(this.#app);
    this.#tasks = Object.fromEntries(setup.kinds.map((kind, i) => [`model.kind${i}`, optionsOf(kind)]));
    for (const [name, options] of Object.entries(this.#tasks))
      this.#app.task(name, { ...options, bind: true }, (_task, label: string, key: string) => [label, key]);
    appendFileSync(join(this.#folder, 'runs'), '');
  }

  /** What the workers have logged. */
  get log(): string {
    return this.#processes.map((worker) => worker.output()).join('\n');
  }

  async do(action: Action): Promise<void> {
    const { control, deadLetters } = this.#operator;
    switch (action.do) {
      case 'send':
        return this.#send(action);
      case 'end': {
        if (action.ending === 'pause') await this.#manager.pauseJob(this.#idOf(action.label));
        const file = join(this.#folder, `${action.label}.${this.#runsOf(action.label).length}`);
        writeFileSync(`${file}.new`, action.ending);
        renameSync(`${file}.new`, file);
        return;
      }
      case 'revoke':
        if (action.by === 'id') await control.revoke(this.#idOf(action.label), { terminate: true });
        else await control.revokeByStampedHeaders({ label: action.label }, { terminate: true });
        return;
      case 'resume job':
        (this.#ids.get(action.label) as Ids).current = await this.#manager.resumeJob(this.#idOf(action.label));
        return;
      case 'debounce again': {
        const id = await this.#debounced.get(action.label)?.(0.001);
        if (id !== this.#idOf(action.label)) throw new Error(`the second call of ${action.label} got another id`);
        return;
      }
      case 'requeue': {
        const letters = (await deadLetters.list()).filter(({ taskId }) => taskId === this.#idOf(action.label));
        await deadLetters.requeue(letters.map(({ id }) => id));
        return;
      }
      case 'pause queue':
      case 'resume queue': {
        const { unconfirmed } = await control[action.do === 'pause queue' ? 'pauseQueue' : 'resumeQueue'](QUEUE, {
          timeout: 60,
        });
        if (unconfirmed.length > 0) throw new Error(`${unconfirmed.join()} did not confirm`);
        return;
      }
      case 'purge':
        await control.purge();
        return;
      case 'lift rates':
        return this.#liftRates();
      case 'stop':
        await this.#workers.get(action.worker)?.stop();
        return;
      case 'kill':
        return this.#kill(action.worker);
      case 'kill and start':
        await this.#kill(action.worker);
        return this.#start(action.worker);
      case 'start':
        return this.#start(action.worker);
    }
  }

  async see(label: string): Promise<Sight> {
    const { first, current, body } = this.#ids.get(label) as Ids;
    const why = await this.#operator.why(current, { timeout: 10 });
    const { status: state, result: value } = await this.#app.asyncResult(first).meta();
    const runs = this.#runsOf(label);
    return {
      why,
      worker: why.worker?.isAlive === true ? Number(why.worker.name.split('@')[1]) : null,
      runs: runs.length,
      startedBy: runs.at(-1),
      state,
      value,
      body: body === null ? null : await this.#app.asyncResult(body).state(),
    };
  }

  async keys(): Promise<string[]> {
    return (await this.#redis.command('KEYS', '*')) as string[];
  }

  async discardDeadLetters(): Promise<void> {
    await this.#operator.deadLetters.discard('all');
  }

  async close(): Promise<void> {
    await Promise.all(this.#processes.map((worker) => worker.kill()));
    await this.#manager.close();
    await this.#redis.command('FLUSHDB');
    await Promise.all([this.#app.close(), this.#operator.close(), this.#redis.close()]);
    rmSync(this.#folder, { recursive: true });
  }

  async #send({ label, kind, key, timing, inChord }: Extract<Action, { do: 'send' }>): Promise<void> {
    if (timing === 'debounced') {
      const call = async (wait: number): Promise<string> =>
        (await this.#app.sendTask(`model.kind${kind}`, { args: [label, key], debounce: { key: label, wait } })).id;
      const id = await call(86_400);
      this.#debounced.set(label, call);
      this.#ids.set(label, { first: id, current: id, body: null });
      return;
    }
    const expiresAt = Date.now() + (timing === 'brief' ? BRIEF_MS : -60_000);
    const expires = { expires: new Date(expiresAt) };
    const when = { now: {}, soon: { countdown: 0.1 }, later: { countdown: 86_400 }, expired: expires, brief: expires }[
      timing
    ];
    const first = `id-of-${label}`;
    const signature = this.#app.signature(`model.kind${kind}`, { args: [label, key], taskId: first, ...when });
    signature.stamp({ label });
    const body = this.#app.signature('model.body', { queue: 'bodies' });
    const result = await (inChord ? chord([signature], body) : signature).applyAsync();
    this.#ids.set(label, { first, current: first, body: inChord ? result.id : null });
    const passed = Date.now() + 100;
    await until('the time to come', () => Date.now() > (timing === 'soon' ? passed : expiresAt));
  }

  async #liftRates(): Promise<void> {
    const { control } = this.#operator;
    const asked = { reply: true, limit: 1, timeout: 60 } as const;
    for (const [i, { hasRate, rateLimit }] of this.#setup.kinds.entries()) {
      const name = `model.kind${i}`;
      if (hasRate) await control.broadcast('limit', { name, what: 'rate', value: 'none' }, asked);
      if (rateLimit === 'hourly') await control.rateLimit(name, 0, asked);
    }
  }

  async #start(worker: number): Promise<void> {
    const { slots, prefetchMultiplier, isFair } = this.#setup;
    const started = await startWorker(
      { broker: this.#url },
      {
        app: join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'model.mjs'),
        args: ['-n', `model@${worker}`, '-c', String(slots), '-Q', `${QUEUE},bodies`, '--without-mingle'],
        settings: {
          ...SETTINGS,
          worker_prefetch_multiplier: prefetchMultiplier,
          celeriac_queue_limits: isFair ? { [QUEUE]: { fairBy: 'key', concurrency: FAIR_CONCURRENCY } } : {},
        },
        env: { MODEL_FOLDER: this.#folder, MODEL_TASKS: JSON.stringify(this.#tasks), MODEL_WORKER: String(worker) },
      },
    );
    this.#workers.set(worker, started);
    this.#processes.push(started);
  }

  /** Ends the worker's lease too, in place of a minute of waiting. */
  async #kill(worker: number): Promise<void> {
    await this.#workers.get(worker)?.kill();
    for (const instance of (await this.#redis.command('ZRANGE', keys.members, 0, -1)) as string[]) {
      if ((await this.#redis.command('HGET', keys.member(instance), 'node')) !== `model@${worker}`) continue;
      for (const key of [keys.members, keys.consumers(QUEUE), keys.consumers('bodies')])
        await this.#redis.command('ZADD', key, 'XX', 1, instance);
    }
  }

  #idOf(label: string): string {
    return (this.#ids.get(label) as Ids).current;
  }

  /** The worker of each run. */
  #runsOf(label: string): number[] {
    return readFileSync(join(this.#folder, 'runs'), 'utf8')
      .split('\n')
      .filter((line) => line.startsWith(`${label} `))
      .map((line) => Number(line.split(' ')[1]));
  }
}

function appOf(url: string): Celeriac {
  const app = new Celeriac('model', { brokerUrl: url, resultBackend: url, ...SETTINGS });
  app.configure({ logger: keepingLogger() });
  return app;
}

function optionsOf({ limit, hasRate, rateLimit, unique, until, acksLate, isJob }: Kind): TaskOptions {
  const limits = {
    ...(limit === 'none' ? {} : { concurrency: 1 }),
    ...(limit === 'ordered' ? { keepOrder: true } : {}),
    ...(hasRate ? { rate: '1/h' } : {}),
  };
  return {
    bind: true,
    maxRetries: null,
    acksLate,
    job: isJob,
    ...(limit === 'none' && !hasRate ? {} : { limits: { ...limits, by: 'key' } }),
    ...(unique === 'none' ? {} : { unique: { by: 'key', onDuplicate: unique, until } }),
    ...(rateLimit === 'none' ? {} : { rateLimit: rateLimit === 'high' ? '1000/s' : '1/h' }),
  };
}
