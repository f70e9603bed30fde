/** celeriac's side of the exchange: a client and an isolated worker in this process, with the project's settings. */
import { hostname } from 'node:os';
import { chooseBackend } from '../../../backend/choice.ts';
import { brokerSettings } from '../../../broker/base/settings.ts';
import { Places } from '../../../broker/places/places.ts';
import { Bindings } from '../../../broker/routing/bindings.ts';
import { Celeriac } from '../../../app/app.ts';
import { isGiven, type Config, type Settings } from '../../../config/config.ts';
import { camelCase, SETTING_NAMES } from '../../../config/table.ts';
import type { Logger } from '../../../log.ts';
import { decodeEnvelope } from '../../../protocol/envelope.ts';
import { PythonError, TaskError } from '../../../protocol/exceptions.ts';
import { acceptSet } from '../../../protocol/serializers/serializers.ts';
import { FAILURE, SUCCESS } from '../../../protocol/states.ts';
import { isProtocol1Body, liftProtocol1, readTaskBody } from '../../../protocol/task-message.ts';
import { readTaskPayload } from '../../../protocol/forwarding.ts';
import { openRedis } from '../../../redis/connection/connection.ts';
import { withTimeout } from '../../../util/async/with-timeout.ts';
import { definedOnly } from '../../../util/values/defined-only.ts';
import { Worker } from '../../../app/worker.ts';
import { otherBackendFindings } from '../../doctor/other-backend.ts';
import { PROBE_TASK, type Probe, type ReceivedCall, type Side, type Stored } from './probes.ts';

/** The settings that concern the app's own queues, tasks and monitors, which the probes must not touch. */
const APP_SETTINGS =
  /^(?:task_(?:queues|routes|annotations|always_eager|send_sent_event|ignore_result|create_missing.*|default_.*)|imports|include|(?:worker|beat|celeriac_python)_.*|celeriac_queue_limits)$/u;

const PROBE_SETTINGS = { worker_enable_remote_control: false, celeriac_keep_failed: false } satisfies Settings;

/** Connection options that fail fast if the server does not respond. */
const FAIL_FAST = { connectTimeoutMs: 5000, retryOnConnect: false } as const;
const STOP_MS = 5000;

export class CeleriacSide implements Side {
  readonly name = 'celeriac';
  readonly queue: string;
  #settings: Settings;
  readonly #logger: Logger;
  readonly #client: Celeriac;
  #worker: Worker | undefined;

  constructor(config: Config, queue: string, logger: Logger) {
    this.queue = queue;
    this.#logger = logger;
    this.#settings = probeSettings(config);
    this.#client = this.#newApp();
  }

  async connectBroker(): Promise<void> {
    for (const direction of ['write', 'read'] as const) {
      const { target, connection } = brokerSettings(this.#client.config, direction);
      const redis = openRedis(target, { ...connection, ...FAIL_FAST });
      await redis.connect().finally(() => redis.destroy());
    }
  }

  async connectBackend(): Promise<boolean> {
    if (chooseBackend(this.#client.config) === null) return false;
    const [problem] = await otherBackendFindings(this.#client);
    if (problem !== undefined) throw new Error(problem.text);
    return true;
  }

  async send({ id, args, kwargs, priority, serializer }: Probe, queue: string): Promise<void> {
    await this.#client.sendTask(PROBE_TASK, {
      taskId: id,
      args,
      kwargs,
      priority,
      queue,
      ...definedOnly({ serializer }),
    });
  }

  /** Starts a worker for this probe alone. Its outcome is stored when that worker has stopped. */
  async receive(probe: Probe): Promise<ReceivedCall | null> {
    await this.stop();
    if (!(await this.#hasReadableMessage())) return null;
    const call = Promise.withResolvers<ReceivedCall>();
    const app = this.#newApp();
    app.task(PROBE_TASK, { bind: true, params: ['*args', '**kwargs'] }, (task, args: unknown[], kwargs: object) => {
      call.resolve({ id: task.request.id, args, kwargs: { ...kwargs }, headers: task.request.headers });
      if (probe.error !== null) throw new PythonError('ValueError', [probe.error]);
      return probe.result;
    });
    const nodename = `${this.queue}@${hostname()}`;
    const worker = new Worker(app, {
      nodename,
      pool: 'async',
      concurrency: 1,
      prefetchMultiplier: 1,
      queues: app.queues.select({ include: [this.queue], nodename }),
      isIsolated: true,
      withoutGossip: true,
      withoutHeartbeat: true,
    });
    this.#worker = worker;
    await worker.start();
    const arrived = await call.promise;
    // The worker must not take the next probe. If its shutdown takes long, it is waiting for the result backend.
    await withTimeout(STOP_MS, worker.stop('warm'));
    return arrived;
  }

  async store(): Promise<void> {
    await this.#worker?.stop('warm');
  }

  async read({ id }: Probe): Promise<Stored> {
    const stored = this.#client.asyncResult(id);
    const state = await stored.state();
    if (state !== SUCCESS && state !== FAILURE) return { state, result: null };
    const result = await stored.get({ propagate: false });
    return { state, result: result instanceof TaskError ? { type: result.excType, args: result.excArgs } : result };
  }

  ignoreResults(): void {
    this.#settings = { ...this.#settings, result_backend: 'disabled' };
    this.#client.configure({ cli: this.#settings });
  }

  async purge(queue: string): Promise<void> {
    await this.stop();
    const { broker: redis, config, queues } = this.#client;
    const { keys, prioritySteps } = brokerSettings(config, 'write');
    await redis.command('DEL', ...prioritySteps.map((step) => keys.list(queue, step)));
    await new Bindings(redis, keys).remove(queues.get(queue));
  }

  forget({ id }: Probe): Promise<void> {
    return this.#client.asyncResult(id).forget();
  }

  /** Stops the last probe's worker, also if it cannot store its result. */
  async stop(): Promise<void> {
    const worker = this.#worker;
    this.#worker = undefined;
    if (worker !== undefined) await withTimeout(STOP_MS, worker.stop('cold'));
  }

  async close(): Promise<void> {
    await this.stop();
    await withTimeout(STOP_MS, this.#client.close());
  }

  /**
   * Returns true if the queue has a message, and throws if a worker could not read it. A worker would make it a dead
   * letter, which could push one of the app's out of that bounded list.
   */
  async #hasReadableMessage(): Promise<boolean> {
    const { config } = this.#client;
    const settings = brokerSettings(config, 'read');
    const redis = openRedis(settings.target, { ...settings.connection, ...FAIL_FAST });
    const [head] = await new Places(redis, settings).heads(this.queue).finally(() => redis.destroy());
    if (head === undefined) return false;
    const accept = acceptSet(config.acceptContent);
    const envelope = decodeEnvelope(head.raw);
    const body = await readTaskPayload(envelope, { accept, maxBytes: config.celeriacMaxMessageBytes });
    if (isProtocol1Body(body, envelope)) liftProtocol1(envelope, body);
    else readTaskBody(body);
    return true;
  }

  #newApp(): Celeriac {
    const app = new Celeriac('verify');
    // The settings already include the environment's.
    app.configure({ cli: this.#settings, env: {}, logger: this.#logger });
    return app;
  }
}

function probeSettings(config: Config): Settings {
  const values = config as unknown as Readonly<Record<string, unknown>>;
  const given = SETTING_NAMES.filter((name) => isGiven(config, name));
  const entries = given.filter((name) => !APP_SETTINGS.test(name)).map((name) => [name, values[camelCase(name)]]);
  return { ...(Object.fromEntries(entries) as Settings), ...PROBE_SETTINGS };
}
