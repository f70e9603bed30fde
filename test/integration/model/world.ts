/** Performs the model's actions with a real client, workers and Redis, and reports each call's observable state. */
import { appendFileSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { Celeriac, chord, JobManager, type TaskOptions, type Whereabouts } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { leakedKeys, type Activity } from '../../support/lasting-keys.ts';
import { snapshot } from '../../support/lost-writes.ts';
import { startPythonWorker, startWorker, type RunningWorker } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import {
  FAIR_CONCURRENCY,
  QUEUES,
  type Action,
  type DebounceTiming,
  type Kind,
  type Queue,
  type Setup,
} from './model.ts';
import { Relay } from './relay.ts';
import { checkRevokedJobs } from './revoked-jobs.ts';
import { watchRetries } from './retries.ts';
import { admissionKeys } from '../../../src/features/admission/keys.ts';

/** The observable state of a call. */
export interface Sight {
  readonly id: string;
  readonly why: Whereabouts;
  /** The living worker that `why` names. */
  readonly worker: number | null;
  readonly runs: number;
  /** The worker of its last run. */
  readonly startedBy: number | undefined;
  /** The state that the caller sees. */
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

const ALL_QUEUES = [...QUEUES, 'bodies'];
const DEBOUNCE_SECONDS = { debounced: 0.001, 'debounced for later': 86_400 };
const REVOKE_SECONDS = 1;
const SHORT_LEASE_SECONDS = 15;
const BRIEF_MS = 150;
const keys = new BrokerKeys();
const SETTINGS = {
  task_queues: Object.fromEntries(QUEUES.map((queue) => [queue, {}])),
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
  /** An app that knows no task and only the model's queues, as the command line is. */
  readonly #operator: Celeriac;
  readonly #manager: JobManager;
  readonly #redis: RedisPort;
  readonly #ids = new Map<string, Ids>();
  /** Makes a debounced call with the same key again, and returns its id. A stale call is one that must not run. */
  readonly #debounced = new Map<string, (queue: Queue, timing: DebounceTiming, isStale?: boolean) => Promise<string>>();
  readonly #relay: Relay;
  /** Its connection is cut to make it send a call again. */
  readonly #staleSender: Celeriac;
  /** For each app behind the relay: whether it has retries left for the connections that one action can cut. */
  readonly #haveRetries: readonly (() => boolean)[];
  #revokedAtMs = 0;
  /** The last process of each worker. */
  readonly #workers = new Map<number, RunningWorker>();
  readonly #processes: RunningWorker[] = [];

  static async open(url: string, setup: Setup): Promise<World> {
    return new World(url, setup, await Relay.start(url, setup));
  }

  private constructor(url: string, setup: Setup, relay: Relay) {
    this.#relay = relay;
    this.#url = url;
    this.#setup = setup;
    this.#redis = testPort(url);
    [this.#app, this.#operator] = [appOf(relay.url, setup), appOf(url, setup)];
    this.#staleSender = appOf(relay.url, setup);
    this.#haveRetries = [this.#app, this.#staleSender].map(({ broker }) => watchRetries(broker));
    this.#manager = new JobManager(this.#app);
    this.#tasks = Object.fromEntries(setup.kinds.map((kind, i) => [`model.kind${i}`, optionsOf(kind)]));
    for (const [name, options] of Object.entries(this.#tasks))
      this.#app.task(name, { ...options, bind: true }, (_task, label: string, key: string) => [label, key]);
    appendFileSync(join(this.#folder, 'runs'), '');
  }

  /** The combined output of all workers. */
  get log(): string {
    return this.#processes.map((worker) => worker.output()).join('\n');
  }

  async do(action: Action): Promise<void> {
    const { control, deadLetters } = this.#operator;
    await until('the senders to have retries left', () => this.#haveRetries.every((hasRetries) => hasRetries()));
    // A worker that has lost a connection recovers no other worker for the time of a lease.
    if (!action.do.startsWith('kill')) this.#relay.arm();
    // A revoke must hold for a waiting message even if it has expired by the time that a worker takes the message.
    if (action.do === 'resume queue' || action.do === 'start')
      await until('the revokes to expire', () => Date.now() > this.#revokedAtMs + REVOKE_SECONDS * 1000);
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
        this.#revokedAtMs = Date.now();
        return;
      case 'resume job':
        (this.#ids.get(action.label) as Ids).current = await this.#manager.resumeJob(this.#idOf(action.label));
        return;
      case 'debounce again':
        return this.#debounceAgain(action);
      case 'rerun': {
        const id = this.#idOf(action.label);
        await this.#app.asyncResult(id).get({ timeout: 60, propagate: false });
        await this.#app.history.rerun(id);
        return;
      }
      case 'python takes over':
        return this.#runPython(action);
      case 'requeue': {
        const letters = (await deadLetters.list()).filter(({ taskId }) => taskId === this.#idOf(action.label));
        await deadLetters.requeue(letters.map(({ id }) => id));
        return;
      }
      case 'pause queue':
      case 'resume queue': {
        const { unconfirmed } = await control[action.do === 'pause queue' ? 'pauseQueue' : 'resumeQueue'](
          action.queue,
          {
            timeout: 60,
          },
        );
        if (unconfirmed.length > 0) throw new Error(`${unconfirmed.join()} did not confirm`);
        return;
      }
      case 'purge':
        await control.purge();
        return;
      case 'outage':
        return this.#freeze(action.labels);
      case 'lose writes':
        return this.#loseEndOf(action.label);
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
      id: current,
      why,
      worker: why.worker?.isAlive === true ? Number(why.worker.name.split('@')[1]) : null,
      runs: runs.length,
      startedBy: runs.at(-1),
      state,
      value,
      body: body === null ? null : await this.#app.asyncResult(body).state(),
    };
  }

  async leakedKeys(activities: readonly Activity[], workers: 'stopped' | 'running'): Promise<string[]> {
    await checkRevokedJobs(this.#app);
    return leakedKeys(this.#redis, activities, workers);
  }

  /** Counts the processes that Redis knows. Separate periodic checks remove a dead one's membership and its permits. */
  async instanceCount(): Promise<number> {
    return ((await this.#redis.command('ZUNION', 2, keys.members, admissionKeys.permitOwners(keys))) as string[])
      .length;
  }

  async discardDeadLetters(): Promise<void> {
    await this.#operator.deadLetters.discard('all');
  }

  async close(): Promise<void> {
    await Promise.all(this.#processes.map((worker) => worker.kill()));
    await this.#manager.close();
    await this.#redis.command('FLUSHDB');
    await Promise.all([this.#app.close(), this.#operator.close(), this.#staleSender.close(), this.#redis.close()]);
    await this.#relay.close();
    rmSync(this.#folder, { recursive: true });
  }

  async #send(action: Extract<Action, { do: 'send' }>): Promise<void> {
    const { label, kind, key, queue, timing, inChord, priority = 0 } = action;
    if (timing === 'debounced' || timing === 'debounced for later') {
      const call = async (to: Queue, when: DebounceTiming, isStale = false): Promise<string> => {
        const debounce = { key: label, wait: DEBOUNCE_SECONDS[when] };
        const args = [isStale ? `${label} stale` : label, key];
        return (
          await (isStale ? this.#staleSender : this.#app).sendTask(`model.kind${kind}`, { args, queue: to, debounce })
        ).id;
      };
      const id = await call(queue, timing);
      this.#debounced.set(label, call);
      this.#ids.set(label, { first: id, current: id, body: null });
      return;
    }
    const expiresAt = Date.now() + (timing === 'brief' ? BRIEF_MS : -60_000);
    const expires = { expires: new Date(expiresAt) };
    const when = {
      now: {},
      soon: { countdown: 0.1 },
      later: { countdown: 86_400 },
      expired: expires,
      brief: expires,
      'time-limited': { timeLimit: 0.05 },
      'revoked by id': {},
      'revoked by stamp': {},
    }[timing];
    const first = `id-of-${label}`;
    const signature = this.#app.signature(`model.kind${kind}`, {
      args: [label, key],
      taskId: first,
      queue,
      priority,
      ...when,
    });
    signature.stamp({ label });
    const body = this.#app.signature('model.body', { queue: 'bodies' });
    if (timing === 'revoked by id') await this.#operator.control.revoke(first);
    if (timing === 'revoked by stamp') await this.#operator.control.revokeByStampedHeaders({ label });
    const result = await (inChord ? chord([signature], body) : signature).applyAsync();
    this.#ids.set(label, { first, current: first, body: inChord ? result.id : null });
    const passed = Date.now() + 100;
    await until('the time to come', () => Date.now() > (timing === 'soon' ? passed : expiresAt));
  }

  async #debounceAgain({ label, queue, timing, isRaced }: Extract<Action, { do: 'debounce again' }>): Promise<void> {
    const call = this.#debounced.get(label) ?? ((): Promise<string> => Promise.resolve(''));
    const lost = isRaced ? this.#relay.holdReplyTo(`${label} stale`) : undefined;
    const stale = isRaced ? [call(queue, 'debounced for later', true)] : [];
    const held = await lost;
    const id = await call(queue, timing);
    held?.cut();
    if ([id, ...(await Promise.all(stale))].some((each) => each !== this.#idOf(label)))
      throw new Error(`${label}: a later debounced call got another id`);
  }

  async #runPython({ queue, labels }: Extract<Action, { do: 'python takes over' }>): Promise<void> {
    const python = await startPythonWorker(
      { broker: this.#url },
      { app: 'model_app', args: ['-P', 'solo', '-Q', queue], env: { MODEL_FOLDER: this.#folder } },
    );
    this.#processes.push(python);
    await until('Python to run the calls', () =>
      labels.every((label) => python.output().includes(`[${this.#idOf(label)}] succeeded`)),
    );
    await python.stop();
  }

  /** Freezes Redis for longer than a lease. The operator gets its answers before any worker can renew its lease. */
  async #freeze(running: readonly string[]): Promise<void> {
    const resume = this.#relay.stall();
    try {
      await this.#redis.command('CLIENT', 'PAUSE', (SHORT_LEASE_SECONDS + 1) * 1000);
      for (const when of ['during', 'after']) {
        const answers = await Promise.all(
          running.map((label) => this.#operator.why(this.#idOf(label), { timeout: 0.2 })),
        );
        const lost = answers.find(({ taskState, worker }) => taskState === 'LOST' || worker?.isAlive === false);
        if (lost !== undefined) throw new Error(`why gives up a running call ${when} an outage: ${lost.summary}`);
      }
    } finally {
      resume();
    }
  }

  /** Returns once the worker has noticed the loss. Until then, a new call would count as a duplicate of the lost one. */
  async #loseEndOf(label: string): Promise<void> {
    const id = this.#idOf(label);
    const runs = this.#runsOf(label).length;
    const workers = Number(await this.#redis.command('ZCOUNT', keys.members, 2, '+inf'));
    const lose = await snapshot(this.#redis);
    await this.do({ do: 'end', label, ending: 'succeed' });
    await until('the call to end', async () => (await this.#operator.why(id, { timeout: 10 })).place === 'ended');
    await until('its worker to be done with it', async () => {
      const active = JSON.stringify(await this.#operator.control.inspect({ timeout: 10, limit: workers }).active());
      return !active.includes(id);
    });
    await lose(this.#relay);
    await until('its key to depend on its message again', async () => {
      const records = (await this.#redis.command('HVALS', admissionKeys.uniques(keys))) as string[];
      return this.#runsOf(label).length > runs || !records.some((each) => each.includes(id) && each.includes('early'));
    });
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
    const { slots, prefetchMultiplier, isFair, workerSettings } = this.#setup;
    const started = await startWorker(
      { broker: this.#relay.url },
      {
        app: join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'model.mjs'),
        args: ['-n', `model@${worker}`, '-c', String(slots), '-Q', ALL_QUEUES.join(), '--without-mingle'],
        settings: {
          ...settingsOf(this.#setup),
          worker_prefetch_multiplier: prefetchMultiplier,
          celeriac_queue_limits: isFair ? { [QUEUES[0]]: { fairBy: 'key', concurrency: FAIR_CONCURRENCY } } : {},
          ...workerSettings,
        },
        env: { MODEL_FOLDER: this.#folder, MODEL_TASKS: JSON.stringify(this.#tasks), MODEL_WORKER: String(worker) },
      },
    );
    this.#workers.set(worker, started);
    this.#processes.push(started);
  }

  /** Kills the worker and expires its lease, which saves a minute of waiting. */
  async #kill(worker: number): Promise<void> {
    await this.#workers.get(worker)?.kill();
    for (const instance of (await this.#redis.command('ZRANGE', keys.members, 0, -1)) as string[]) {
      if ((await this.#redis.command('HGET', keys.member(instance), 'node')) !== `model@${worker}`) continue;
      for (const key of [keys.members, ...ALL_QUEUES.map((queue) => keys.consumers(queue))])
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

function settingsOf({ hasDeadLetters, hasIncidents = false, replies }: Setup): Record<string, unknown> {
  return {
    ...SETTINGS,
    worker_revoke_expires: hasIncidents ? 3600 : REVOKE_SECONDS,
    ...(hasDeadLetters ? { task_dead_letter_queue: 'failed' } : {}),
    // After a cut connection, a worker trusts no lease for this long, and the test must be able to wait for that.
    celeriac_lease_seconds: replies === 'dropped' || hasIncidents ? SHORT_LEASE_SECONDS : 60,
  };
}

function appOf(url: string, setup: Setup): Celeriac {
  const app = new Celeriac('model', { brokerUrl: url, resultBackend: url, ...settingsOf(setup) });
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
