/**
 * Reports the scopes, spans and errors of tasks to Sentry. Headers, tags and span attributes use the same names as
 * Python's SDK, so that tasks in both languages look the same. Counterpart: sentry_sdk/integrations/celery, 3.1.0.
 */
import type { Config } from '../config/config.ts';
import { forwarded } from '../protocol/forwarding.ts';
import { Tuple } from '../protocol/values/python-repr.ts';
import { isCustomRepr } from '../protocol/values/saferepr.ts';
import { withoutCredentials } from '../util/values/credentials.ts';
import { STARS } from '../util/values/masked-text.ts';
import { isCredentialName } from '../util/values/secret-names.ts';
import { secretPositions } from '../tasks/arguments/secret-positions.ts';
import { describeError } from '../tasks/outcome/failure.ts';
import { partsOf, type TaskContext } from '../tasks/context/context.ts';
import type { DueEntry, Headers, Instrument, RunEnd, Settled } from '../tasks/tracing/instrument.ts';
import type { SentrySdk } from '../tasks/tracing/sentry-sdk.ts';
import { markAsDistinct, unreported } from './duplicates.ts';
import { maskedEvent } from './masking.ts';
import { Monitors, type MonitorOptions } from './monitors.ts';

/** Options of `celeryIntegration()`. They correspond to those of `CeleryIntegration` in Python. */
export interface CeleryIntegrationOptions extends MonitorOptions {
  /** Whether to add trace headers to the messages that this process sends. @defaultValue true */
  readonly propagateTraces?: boolean;
}

export const TRACE = 'sentry-trace';
/** Header with the time when the task was sent, in Unix seconds. */
const ENQUEUED = 'sentry-task-enqueued-time';
/** Header that overrides `propagateTraces` for one call. It is removed before the message is sent. */
const PROPAGATE = 'sentry-propagate-traces';
const ORIGIN = 'auto.queue.celery';
/** OpenTelemetry's status codes, which Sentry uses. */
const STATUS = { ok: 1, error: 2 } as const;
/**
 * These errors have the same stack trace for every task, so they get a fingerprint that makes Sentry group them by
 * task.
 */
const GROUPED_BY_TASK = new Set(['SoftTimeLimitExceeded', 'TimeLimitExceeded', 'WorkerLostError', 'MemoryError']);

export class SentryInstrument implements Instrument {
  readonly header = TRACE;
  readonly #sdk: SentrySdk;
  readonly #propagates: boolean;
  readonly #monitors: Monitors;
  readonly #runSpans = new WeakSet<object>();

  constructor(sdk: SentrySdk, options: CeleryIntegrationOptions) {
    this.#sdk = sdk;
    this.#propagates = options.propagateTraces ?? true;
    this.#monitors = new Monitors(sdk, options);
  }

  run(task: TaskContext, run: () => Promise<RunEnd>): Promise<RunEnd> {
    const { headers, isEager } = task.request;
    const options = { name: task.name, op: 'queue.process', attributes: attributesOf(task) };
    const inSpan = (): Promise<RunEnd> =>
      this.#sdk.startSpan(options, async (span) => {
        this.#runSpans.add(span);
        const end = await run();
        const { outcome, error } = end;
        const hasFailed = outcome.kind === 'failure' || outcome.kind === 'timeout';
        span.setStatus({ code: hasFailed ? STATUS.error : STATUS.ok });
        if (hasFailed && !(outcome.kind === 'failure' && outcome.isExpected)) this.#capture(task, error);
        // Tell Sentry's cron monitor how the task ended. On a worker, the `settled` method below does that. Nothing
        // calls it for an eager task (one that runs in the caller's process), so do it here.
        if (isEager && (hasFailed || outcome.kind === 'success')) this.#monitors.finish(headers, !hasFailed);
        return end;
      });
    // A task from the broker continues the trace named in its message headers. An eager task runs inside its caller, so
    // it is in the right trace already.
    return this.#inScopeOf(task, () => (isEager ? inSpan() : this.#continueTrace(headers, inSpan)));
  }

  /** `startSpan` overwrites the status of a span that is still open when its callback rejects. */
  suspended(): void {
    const span = this.#sdk.getActiveSpan();
    if (span !== undefined && !this.#runSpans.has(span)) span.setStatus({ code: STATUS.ok }).end();
  }

  send<Result>(headers: Headers, queue: string, publish: () => Promise<Result>): Promise<Result> {
    const propagates = headers[PROPAGATE] ?? this.#propagates;
    delete headers[PROPAGATE];
    if (propagates === false) return publish();
    const injectAndPublish = (): Promise<Result> => {
      this.inject(headers);
      headers[ENQUEUED] = Date.now() / 1000;
      return publish();
    };
    if (this.#sdk.getActiveSpan() === undefined) return injectAndPublish();
    const attributes = {
      'sentry.origin': ORIGIN,
      'messaging.system': 'redis',
      'messaging.destination.name': queue,
      'messaging.message.id': String(headers['id']),
      'messaging.message.retry.count': Number(headers['retries'] ?? 0),
    };
    return this.#sdk.startSpan({ name: String(headers['task']), op: 'queue.publish', attributes }, injectAndPublish);
  }

  inject(headers: Headers): void {
    const { [TRACE]: trace, baggage = '' } = this.#sdk.getTraceData();
    if (trace === undefined) return;
    headers[TRACE] = trace;
    const otherBaggage = (stringHeader(headers['baggage']) ?? '')
      .split(',')
      .filter((item) => !/^\s*sentry-/u.test(item));
    const all = [...otherBaggage, baggage].filter((item) => item !== '');
    if (all.length > 0) headers['baggage'] = all.join(',');
  }

  resume<Result>(headers: Readonly<Headers>, work: () => Promise<Result>): Promise<Result> {
    return this.#sdk.withIsolationScope(() =>
      this.#continueTrace(headers, () => {
        // Messages that `work` sends name a parent span in their trace header. No span is active here, so Sentry would
        // make up an id that matches no span. Use the parent span from the incoming headers instead.
        const scope = this.#sdk.getCurrentScope();
        const context = scope.getPropagationContext();
        if (context.parentSpanId !== undefined)
          scope.setPropagationContext({ ...context, propagationSpanId: context.parentSpanId });
        return work();
      }),
    );
  }

  settled(task: TaskContext, { status, error }: Settled): void {
    if (error !== undefined) this.#inScopeOf(task, () => this.#capture(task, error));
    if (status !== 'other') this.#monitors.finish(task.request.headers, status === 'succeeded');
  }

  due<Result>(entry: DueEntry, send: (headers: Headers) => Promise<Result>): Promise<Result> {
    return this.#sdk.startNewTrace(() => this.#monitors.start(entry, send));
  }

  /** Calls `work` in a new Sentry isolation scope that is tagged with the task's name and id. */
  #inScopeOf<Result>(task: TaskContext, work: () => Result): Result {
    return this.#sdk.withIsolationScope((scope) => {
      const { id, isEager } = task.request;
      if (!isEager) scope.clearBreadcrumbs();
      markAsDistinct(scope);
      // Unlike the integration's own processor, this one runs after those of all other integrations.
      scope.addEventProcessor(maskedEvent);
      scope.setTransactionName(task.name);
      scope.setTag('celery_task_id', id);
      scope.setExtra('celery-job', { task_name: task.name, ...this.#shownArguments(task) });
      return work();
    });
  }

  /** A sender's own `argsrepr` or `kwargsrepr` stands in for the arguments that it hides. */
  #shownArguments(task: TaskContext): object {
    const { args, kwargs, argsrepr, kwargsrepr } = task.request;
    const { config } = task.app as { readonly config: Config };
    const { celeriacHideArguments: isHidden, taskReprMaxlevels: levels, celeriacSecretNames: secretNames } = config;
    if (isHidden || this.#sdk.getClient()?.getOptions().dataCollection?.queues === false) return {};
    const isSecret = secretPositions(partsOf(task).task.parameters ?? [], (name) =>
      isCredentialName(name, secretNames),
    );
    const shown = isSecret === undefined ? args : args.map((value, index) => (isSecret(index) ? STARS : value));
    return {
      args: withoutCredentials(isCustomRepr(argsrepr, new Tuple(forwarded(args)), levels) ? argsrepr : shown),
      kwargs: withoutCredentials(isCustomRepr(kwargsrepr, forwarded(kwargs), levels) ? kwargsrepr : kwargs),
    };
  }

  #continueTrace<Result>(headers: Readonly<Headers>, work: () => Result): Result {
    return this.#sdk.continueTrace(
      { sentryTrace: stringHeader(headers[TRACE]), baggage: stringHeader(headers['baggage']) },
      work,
    );
  }

  #capture(task: TaskContext, error: unknown): void {
    const { excType } = describeError(error);
    // Sentry drops an event that looks like the previous one, so `markAsDistinct` adds a unique value to the scope's
    // fingerprint. `#inScopeOf` did that already, but the task's code may have replaced the fingerprint since.
    markAsDistinct(this.#sdk.getIsolationScope());
    // Sentry ignores an error object that it has already captured, so `unreported` returns a copy if several runs throw
    // the same object. For an eager task, capture the original: that error also propagates to the caller, and Sentry
    // should ignore it if the caller reports it again.
    this.#sdk.captureException(withoutCredentials(task.request.isEager ? error : unreported(error)), {
      mechanism: { type: 'celery', handled: false },
      captureContext: GROUPED_BY_TASK.has(excType) ? { fingerprint: ['celery', excType, task.name] } : {},
    });
  }
}

function attributesOf({ request }: TaskContext): Record<string, string | number> {
  const { id, retries, headers, deliveryInfo } = request;
  const enqueued = headers[ENQUEUED];
  return {
    'sentry.origin': ORIGIN,
    'sentry.segment.name.source': 'task',
    'messaging.system': 'redis',
    'messaging.message.id': id,
    'messaging.message.retry.count': retries,
    ...(deliveryInfo.exchange === '' ? { 'messaging.destination.name': deliveryInfo.routingKey } : {}),
    ...(typeof enqueued === 'number' ? { 'messaging.message.receive.latency': Date.now() - enqueued * 1000 } : {}),
  };
}

function stringHeader(header: unknown): string | undefined {
  return typeof header === 'string' ? header : undefined;
}
