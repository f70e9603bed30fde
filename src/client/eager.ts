/**
 * Runs a task in the current process, without a message, as a worker would. Used by `task.apply()` and by every call
 * when `task_always_eager` is set.
 * Counterpart: celery/app/task.py Task.apply and the eager branches of app/trace.py, 5.6.3.
 *
 * Differs from Celery: `updateState` writes to the backend only with `task_store_eager_result`, whereas Celery always
 * writes.
 */
import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { shouldStore } from '../backend/should-store.ts';
import { sendFollowers } from '../canvas/follow-ups/followers.ts';
import { callErrbacks } from '../canvas/follow-ups/errbacks.ts';
import type { FollowUpApp } from '../canvas/follow-ups/ports.ts';
import { readLinks } from '../canvas/signature-errors.ts';
import type { Config } from '../config/config.ts';
import { EncodeError } from '../errors.ts';
import { restoreOmitted } from '../protocol/omitted.ts';
import { withDefaults } from '../tasks/arguments/defaults.ts';
import { encodeArguments } from '../tasks/encode-arguments.ts';
import { isInterruption } from '../protocol/origin.ts';
import { toWireException } from '../protocol/exceptions.ts';
import { acceptSet, decodePayload, encodePayload } from '../protocol/serializers/serializers.ts';
import { plainForm } from '../protocol/serializers/verbatim.ts';
import {
  findCurrentTask,
  runAsCurrent,
  createContext,
  type TaskContext,
  type TaskRuntime,
} from '../tasks/context/context.ts';
import { describeError, tracebackOf } from '../tasks/outcome/failure.ts';
import { needsEndCallbacks, lastThrown, runEndHooks, type Ending } from '../tasks/hooks.ts';
import type { RunOutcome } from '../tasks/outcome/outcome.ts';
import { replacementOf } from '../tasks/outcome/predicates.ts';
import { createRequest, type TaskRequest } from '../tasks/outcome/request.ts';
import type { TaskDefinition } from '../tasks/task.ts';
import { nextArguments } from '../tasks/retry.ts';
import { runTask } from '../tasks/trace.ts';
import { EagerResult } from './eager-result.ts';
import { withPassedHeaders } from '../tasks/context/passed-headers.ts';
import type { SendOptions } from './send.ts';
import type { RuntimeApp } from './local-runtime.ts';
import { pause } from '../util/async/sleep.ts';

export interface EagerOptions extends SendOptions {
  /**
   * Throws the task's error, including a Retry, instead of returning it in the result.
   * @defaultValue the `task_eager_propagates` setting
   */
  readonly throw?: boolean;
}

type Runtime = TaskRuntime<FollowUpApp & RuntimeApp>;

/**
 * Runs a task, including its retries, and resolves to its result. Rejects only if a hook throws after the run, or if
 * the task fails and `throw` is set.
 */
export async function runEagerly(
  definition: TaskDefinition,
  options: EagerOptions,
  runtime: Runtime,
): Promise<EagerResult> {
  const throws = options.throw ?? runtime.app.config.taskEagerPropagates;
  let request = eagerRequest(definition, plainForm(options), runtime.app.config);
  for (;;) {
    const run = new EagerRun(definition, request, runtime, throws);
    const ended = await run.end();
    if (ended instanceof EagerResult) return ended;
    request = ended;
  }
}

/** A single attempt of an eager task. */
class EagerRun {
  readonly #definition: TaskDefinition;
  readonly #request: TaskRequest;
  readonly #runtime: Runtime;
  readonly #context: TaskContext;
  readonly #throws: boolean;

  constructor(definition: TaskDefinition, request: TaskRequest, runtime: Runtime, throws: boolean) {
    this.#definition = definition;
    this.#request = request;
    this.#runtime = runtime;
    this.#throws = throws;
    this.#context = createContext(definition, request, runtime);
  }

  /** Runs the attempt. Returns the result, or the request for the next attempt if the task asked for a retry. */
  async end(): Promise<EagerResult | TaskRequest> {
    const outcome = await runTask(this.#definition, this.#context, this.#request.args, this.#request.kwargs);
    try {
      return await this.#settle(outcome);
    } finally {
      await this.#callHooks({ kind: 'over', state: outcome.kind.toUpperCase() });
    }
  }

  async #settle(outcome: RunOutcome): Promise<EagerResult | TaskRequest> {
    const request = this.#request;
    const thrown = lastThrown(this.#context);
    switch (outcome.kind) {
      case 'success':
        return this.#succeed(outcome.value);
      case 'failure':
        return this.#fail(thrown);
      case 'retry': {
        if (this.#throws) throw thrown as Error;
        await this.#store('RETRY', outcome.cause === null ? null : toWireException(lastThrown(this.#context)));
        await this.#callHooks({ kind: 'retry' });
        const { plan } = outcome;
        // Nothing bounds the number of snoozes, so skipping the delay as for a retry would make a busy loop.
        if (isInterruption(plan)) await pause(Number(plan.countdownSeconds) * 1000);
        return {
          ...request,
          ...nextArguments(plan, request, this.#definition.parameters),
          retries: plan.retries,
        };
      }
      case 'suspended':
        // An eager run waits in memory, so the suspension is its caller's.
        throw thrown as Error;
      case 'ignored': {
        const replacement = replacementOf(thrown);
        // `task.replace()` ends a task by throwing Ignore. In eager mode the replacement has already run, so its value
        // becomes this task's result. Do not run the callbacks: the replacement inherited them and has run them.
        if (replacement !== undefined) return this.#succeed(replacement.value, false);
        return this.#result('IGNORED', thrown);
      }
      case 'rejected':
        return this.#result('REJECTED', thrown);
      case 'paused':
        return this.#result('PAUSED', thrown);
      case 'revoked':
        return this.#result('REVOKED', thrown);
    }
  }

  async #succeed(value: unknown, runsCallbacks = true): Promise<EagerResult> {
    const { id, rootId, callbacks } = this.#request;
    const serializer = this.#definition.options.resultSerializer ?? this.#runtime.app.config.resultSerializer;
    let received: unknown;
    try {
      received = this.#ignoresResult ? (value ?? null) : roundTrip(value, serializer);
      if (runsCallbacks && callbacks !== null) {
        const embed = { callbacks, chain: null };
        await runAsCurrent(this.#context, () => sendFollowers({ id, rootId, embed }, value, this.#runtime.app));
      }
      await this.#store('SUCCESS', value);
    } catch (error) {
      if (error instanceof EncodeError) return this.#fail(error);
      throw error;
    }
    await this.#callHooks({ kind: 'success', value });
    return this.#result('SUCCESS', received);
  }

  async #fail(error: unknown): Promise<EagerResult> {
    if (this.#throws) throw error as Error;
    const failed = { exception: toWireException(error), traceback: tracebackOf(error) };
    await this.#store('FAILURE', failed.exception, failed.traceback);
    if (this.#request.errbacks !== null) {
      const { app } = this.#runtime;
      const ports = { app, runtime: this.#runtime, logger: app.logger };
      await runAsCurrent(this.#context, () => callErrbacks(this.#request, failed, ports));
    }
    await this.#callHooks({ kind: 'failure', error });
    return this.#result('FAILURE', error);
  }

  /** Runs the task's hooks. As in Celery, a hook's error fails the eager call, since there is no worker to log it. */
  async #callHooks(ending: Ending): Promise<void> {
    if (!needsEndCallbacks(this.#definition)) return;
    const failure = await runEndHooks(this.#definition, this.#context, ending);
    if (failure !== null) throw lastThrown(this.#context) as Error;
  }

  get #ignoresResult(): boolean {
    return (
      this.#request.ignoreResult ?? this.#definition.options.ignoreResult ?? this.#runtime.app.config.taskIgnoreResult
    );
  }

  async #store(state: string, result: unknown, traceback: string | null = null): Promise<void> {
    const { config } = this.#runtime.app;
    const { options } = this.#definition;
    const { id, group, parentId } = this.#request;
    const policy = {
      ignoreResult: this.#ignoresResult,
      storeErrorsEvenIfIgnored: options.storeErrorsEvenIfIgnored ?? config.taskStoreErrorsEvenIfIgnored,
    };
    if (!config.taskStoreEagerResult || !shouldStore(state, policy)) return;
    await (
      await this.#runtime.app.backend()
    ).store({ taskId: id, groupId: group, parentId, state, result, traceback, children: [] });
  }

  #result(state: string, value: unknown): EagerResult {
    const isError = state !== 'SUCCESS';
    return new EagerResult({
      id: this.#request.id,
      name: this.#definition.name,
      state,
      value,
      exception: isError ? describeError(value) : null,
      traceback: isError ? tracebackOf(value) : null,
    });
  }
}

function eagerRequest(definition: TaskDefinition, options: EagerOptions, config: Config): TaskRequest {
  const parent = findCurrentTask()?.request;
  const id = options.taskId ?? randomUUID();
  return createRequest({
    id,
    task: definition.name,
    args: options.args ?? [],
    kwargs: options.kwargs ?? {},
    retries: options.retries ?? 0,
    rootId: options.rootId ?? parent?.rootId ?? parent?.id ?? id,
    parentId: options.parentId ?? parent?.id ?? null,
    group: options.groupId ?? null,
    groupIndex: options.groupIndex ?? null,
    callbacks: readLinks(options.link, 'link') as TaskRequest['callbacks'],
    errbacks: readLinks(options.linkError, 'linkError') as TaskRequest['errbacks'],
    stampedHeaders: options.stampedHeaders ?? null,
    stamps: options.stamps ?? {},
    shadow: options.shadow ?? null,
    argsrepr: options.argsrepr ?? null,
    kwargsrepr: options.kwargsrepr ?? null,
    ignoreResult: options.ignoreResult ?? null,
    headers: withPassedHeaders(config, options.headers ?? {}),
    deliveryInfo: {
      exchange: options.exchange ?? '',
      routingKey: options.routingKey ?? options.queue ?? '',
      priority: options.priority ?? null,
      redelivered: false,
    },
    hostname: hostname(),
    isEager: true,
  });
}

/** Returns a call with the arguments that a worker would receive. @throws EncodeError */
export function receivedCall(
  definition: TaskDefinition,
  options: EagerOptions,
  app: Pick<RuntimeApp, 'config' | 'logger'>,
): EagerOptions {
  const serializer = options.serializer ?? definition.options.serializer ?? app.config.taskSerializer;
  const sent = withDefaults({ ...options, args: options.args ?? [] }, definition.parameters);
  const [args, kwargs] = encodeArguments(
    () => roundTrip([sent.args, options.kwargs ?? {}] as const, serializer),
    () => ({ name: definition.name, logger: app.logger }),
  );
  return { ...options, ...sent, args: restoreOmitted(args, sent.headers), kwargs };
}

/**
 * Serializes and deserializes a value, so that a run without a worker has the same values and errors as one with a worker.
 * @throws EncodeError, DecodeError
 */
export function roundTrip<Value>(value: Value, serializer: string): Value {
  // Signing changes no value, and a test should not need the keys.
  const format = serializer === 'auth' ? 'json' : serializer;
  const { data, contentType, contentEncoding } = encodePayload(value, format);
  const bytes = typeof data === 'string' ? Buffer.from(data) : data;
  return decodePayload(bytes, contentType, contentEncoding, acceptSet([format])) as Value;
}
