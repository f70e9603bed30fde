/** Attaches admission to a worker. Most workers need neither limits nor unique keys, so those gates are loaded on demand. */
import type { NumberingRules } from '../../../broker/fetching/numbering.ts';
import type { Treatment } from '../../../broker/fetching/scripts.ts';
import { ConfigError } from '../../../errors.ts';
import { MAP_TASKS } from '../../../tasks/map-slices.ts';
import { isObjectNotArray } from '../../../util/values/objects.ts';
import type { Parts } from '../../../worker/parts.ts';
import type { RequestOutcome } from '../../../worker/request/end.ts';
import type { GateResult } from '../../../worker/request/gate-result.ts';
import type { Request } from '../../../worker/request/request.ts';
import { both, type WorkerFeature } from '../../../worker/settling/features.ts';
import type { Jobs } from '../../jobs/worker/jobs.ts';
import { DebounceGate, type DebouncePorts, type Resources } from './debounce-gate.ts';
import type { LimitGate } from './limit-gate.ts';
import type { PythonLocks } from './python-locks.ts';
import type { SetupPorts } from './setup-limits.ts';
import type { UniqueGate, UniquePorts } from './unique-gate.ts';

type Ports = Pick<Parts, 'app'> & DebouncePorts & SetupPorts & UniquePorts;

export class Admission implements WorkerFeature, Resources {
  readonly debounce: DebounceGate;
  readonly pythonLocks: PythonLocks;
  /** Undefined if no task or queue has limits, and no message waits for one. */
  limits: LimitGate | undefined;
  /** Undefined if no task has the option `unique`. */
  unique: UniqueGate | undefined;
  readonly #parts: Ports;
  readonly #jobs: Jobs;
  #limitsOpening: Promise<LimitGate> | undefined;

  constructor(parts: Ports, jobs: Jobs, pythonLocks: PythonLocks) {
    this.#parts = parts;
    this.#jobs = jobs;
    this.debounce = new DebounceGate(parts, this);
    this.pythonLocks = pythonLocks;
  }

  isLimited(request: Request): boolean {
    return this.limits?.appliesTo(request) === true;
  }

  isUnique(request: Request): boolean {
    return request.type.definition.options.unique !== undefined;
  }

  async exchange(request: Request): Promise<boolean> {
    if ((await this.unique?.exchangeKey(request)) !== false)
      return (await this.limits?.exchangePermit(request)) ?? true;
    await this.#parts.channel.waiting?.giveUpPermit(request.delivery);
    return false;
  }

  handOverObstacle(request: Request): string | undefined {
    return this.limits?.losesTurn(request) === true ? 'it would lose its turn at a limit without keepOrder' : undefined;
  }

  mayEnd(request: Request): GateResult {
    return this.debounce.mayEnd(request);
  }

  ending(request: Request, end: RequestOutcome): Promise<unknown> | undefined {
    if (end.kind !== 'retry' || end.plan.snooze?.postponeLimit !== true) return this.#release(request, end);
    // Postpone first, because a released permit lets the next task start.
    return this.#postponeLimit(request, Number(end.plan.countdownSeconds)).then(() => this.#release(request, end));
  }

  /** Never rejects, because the task must be sent again in any case. */
  async #postponeLimit(request: Request, seconds: number): Promise<void> {
    const { logger } = this.#parts;
    const { name, id, logFields } = request;
    try {
      if ((await this.limits?.postpone(request, seconds)) !== true)
        logger.warn(`Task ${name}[${id}] snoozes with postponeLimit, but no limits.rate applies to it`, logFields);
    } catch (error) {
      logger.error(`Task ${name}[${id}] could not postpone its limit`, { ...logFields, error });
    }
  }

  #release(request: Request, end: RequestOutcome): Promise<unknown> | undefined {
    const unlocking = this.pythonLocks.ending(request, end);
    return both(unlocking, both(this.limits?.ending(request), this.unique?.ending(request, end)));
  }

  left(request: Request): void {
    this.debounce.left(request);
    this.limits?.left(request);
    this.unique?.left(request);
  }

  start(): Promise<void> {
    checkJoins(this.#parts);
    const { config, channel, types } = this.#parts;
    const tasks = [...types.values()].map(({ definition }) => definition.options);
    const hasLimits =
      Object.keys(config.celeriacQueueLimits).length > 0 || tasks.some(({ limits }) => limits !== undefined);
    return channel.runWithRetry('Declaring limits', async () => {
      if (hasLimits || (await channel.hasWaiting())) await this.#openLimits();
      if (tasks.some(({ unique }) => unique !== undefined))
        this.unique ??= new (await import('./unique-gate.ts')).UniqueGate(this.#parts);
      const rules = numberingRules(this.#parts);
      if (rules.tasks.size > 0 || rules.orderedQueues.size > 0) await channel.number(rules);
    });
  }

  foundWaitLists(): Promise<void> {
    return this.#openLimits();
  }

  async close(): Promise<void> {
    try {
      await this.limits?.waitLists.close();
    } finally {
      this.unique?.close();
    }
  }

  destroy(): void {
    this.limits?.waitLists.destroy();
    this.unique?.close();
  }

  /** Sets up the limits once. If that fails, for example with a Redis error, the next call tries again. */
  async #openLimits(): Promise<void> {
    this.#limitsOpening ??= import('./setup-limits.ts').then(({ setupLimits }) => setupLimits(this.#parts, this.#jobs));
    try {
      this.limits = await this.#limitsOpening;
    } catch (error) {
      this.#limitsOpening = undefined;
      throw error;
    }
  }
}

/** @throws ConfigError if duplicates would join a task that stores no result for them. */
function checkJoins({ types, backend }: Ports): void {
  for (const [name, { definition, ignoreResult }] of types) {
    if (definition.options.unique?.onDuplicate !== 'join' || (backend.isEnabled && !ignoreResult)) continue;
    const cure = backend.isEnabled
      ? 'task_ignore_result is set. Give the task ignoreResult: false'
      : 'there is no result backend. Set result_backend';
    throw new ConfigError(`task "${name}": unique.onDuplicate 'join' needs the other task's result, but ${cure}`);
  }
}

/** Selects the messages that need a position: those of `keepOrder` for their order, and of `unique` for their age. */
function numberingRules({ types, config }: Ports): NumberingRules {
  const tasks = new Map<string, Treatment>();
  for (const [name, { definition }] of types) {
    if (definition.options.limits?.keepOrder === true) tasks.set(name, 'ordered');
    else if (definition.options.unique !== undefined) tasks.set(name, 'numbered');
  }
  // Only its body shows whether a map calls an ordered task.
  if ([...tasks.values()].includes('ordered')) for (const name of MAP_TASKS) tasks.set(name, 'ordered');
  const ordered = Object.entries(config.celeriacQueueLimits).filter(
    ([, limit]) => isObjectNotArray(limit) && limit['keepOrder'] === true,
  );
  return {
    tasks,
    orderedQueues: new Set(ordered.map(([queue]) => queue)),
    memorySeconds: config.celeriacNeighbourMemory,
  };
}
