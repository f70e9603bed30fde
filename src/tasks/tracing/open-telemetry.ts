/**
 * Creates OpenTelemetry spans for sending and running tasks. The W3C trace context is propagated in message headers,
 * compatible with Python's opentelemetry-instrumentation-celery. Span names and attributes follow the messaging
 * conventions. See docs/run/tracing.md.
 *
 * It is active only if the app has set up OpenTelemetry, whose API then registers a global symbol. Otherwise the only
 * overhead per task is checking that symbol.
 */
import type * as Api from '@opentelemetry/api';
import { pyStr } from '../../protocol/exceptions.ts';
import { importShared } from '../../util/system/shared-packages.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import type { TaskContext } from '../context/context.ts';
import type { Headers, Instrument, RunEnd, Settled } from './instrument.ts';

const API_SYMBOL = Symbol.for('opentelemetry.js.api.1');
const NAME = 'celeriac';

let loading: Promise<OpenTelemetry | undefined> | undefined;

function globalTracerProvider(): unknown {
  return (Reflect.get(globalThis, API_SYMBOL) as { readonly trace?: unknown } | undefined)?.trace;
}

export function hasOpenTelemetry(): boolean {
  return globalTracerProvider() !== undefined;
}

/** Returns the OpenTelemetry instrument, or undefined if the app has not set up OpenTelemetry. */
export function openTelemetry(): Promise<OpenTelemetry | undefined> | undefined {
  return hasOpenTelemetry() ? (loading ??= createInstrument()) : undefined;
}

async function createInstrument(): Promise<OpenTelemetry | undefined> {
  const api = await importShared<typeof Api>({
    name: '@opentelemetry/api',
    // Several copies of @opentelemetry/api may be installed. Use only one that sees the tracer provider that the app
    // registered globally. A copy that is newer than the app's ignores that provider, and would record nothing.
    isInUse: ({ trace }) => trace.getTracerProvider() === globalTracerProvider(),
    async bundled() {
      // The package is optional. Keep the `try`: bundlers fail the build for an import of a missing package unless it
      // is inside one.
      try {
        return await import('@opentelemetry/api');
      } catch {
        return undefined;
      }
    },
  });
  if (api !== undefined) return new OpenTelemetry(api);
  process.emitWarning(
    'OpenTelemetry is set up, but celeriac found no @opentelemetry/api that works with it, so tasks have no spans. Install the version that your SDK uses in the project of your app.',
  );
  return undefined;
}

/** Methods that the SDK's providers have in addition to the API's interfaces. */
interface Provider {
  getDelegate?(): Provider;
  forceFlush?(): Promise<unknown>;
}

class OpenTelemetry implements Instrument {
  readonly header = 'traceparent';
  readonly #api: typeof Api;
  readonly #runSpans = new WeakSet<Api.Span>();

  constructor(api: typeof Api) {
    this.#api = api;
  }

  /** Runs a task in a span whose parent comes from the message headers. */
  run(context: TaskContext, run: () => Promise<RunEnd>): Promise<RunEnd> {
    const { context: contexts, propagation, SpanKind, trace } = this.#api;
    const parent = propagation.extract(contexts.active(), context.request.headers);
    const options = { kind: SpanKind.CONSUMER, attributes: attributesOf(context) };
    return trace.getTracer(NAME).startActiveSpan(`run ${context.name}`, options, parent, async (span) => {
      this.#runSpans.add(span);
      const end = await run();
      this.#end(span, end);
      return end;
    });
  }

  /** The status OK is final. */
  suspended(): void {
    const span = this.#api.trace.getActiveSpan();
    if (span === undefined || this.#runSpans.has(span)) return;
    span.setAttribute('celeriac.suspended', true).setStatus({ code: this.#api.SpanStatusCode.OK });
  }

  /** Emits the span of a failed attempt that has none, because a killed process cannot export its own. */
  settled(context: TaskContext, { error, unreported }: Settled): void {
    if (error === undefined || unreported === undefined) return;
    const { propagation, ROOT_CONTEXT, SpanKind, trace } = this.#api;
    const options = {
      kind: SpanKind.CONSUMER,
      attributes: { ...attributesOf(context), 'celery.state': unreported.kind, 'error.type': error.name },
      startTime: new Date(unreported.startedAtMs ?? Date.now()),
    };
    const parent = propagation.extract(ROOT_CONTEXT, context.request.headers);
    const span = trace.getTracer(NAME).startSpan(`run ${context.name}`, options, parent);
    // The error's stack is that of the worker, not of the task.
    this.#fail(span, error.name, error.message);
    span.end();
  }

  /** Sends a message in a span, and writes the span's context into the message headers. */
  async send<T>(headers: Headers, queue: string, publish: () => Promise<T>): Promise<T> {
    const { context: contexts, propagation, SpanKind, SpanStatusCode: codes, trace } = this.#api;
    const name = String(headers['task']);
    const attributes = {
      'messaging.system': 'redis',
      'messaging.operation.type': 'send',
      'messaging.operation.name': 'apply_async',
      'messaging.destination.name': queue,
      'messaging.message.id': String(headers['id']),
      'celery.task_name': name,
    };
    // If no span is active, continue any trace that the caller put into the headers.
    const active = contexts.active();
    const parent = trace.getSpan(active) === undefined ? propagation.extract(active, headers) : active;
    return trace
      .getTracer(NAME)
      .startActiveSpan(`apply_async ${name}`, { kind: SpanKind.PRODUCER, attributes }, parent, async (span) => {
        try {
          this.inject(headers);
          return await publish();
        } catch (error) {
          span.setStatus({ code: codes.ERROR, message: errorMessage(error) });
          throw error;
        } finally {
          span.end();
        }
      });
  }

  inject(headers: Headers): void {
    this.#api.propagation.inject(this.#api.context.active(), headers);
  }

  resume<Result>(headers: Readonly<Headers>, work: () => Promise<Result>): Promise<Result> {
    const { context, propagation, ROOT_CONTEXT } = this.#api;
    return context.with(propagation.extract(ROOT_CONTEXT, headers), work);
  }

  /** Returns true if the app's propagators write this header. */
  propagates(header: string): boolean {
    return this.#api.propagation.fields().includes(header);
  }

  /** Exports the spans and metrics that the SDK has buffered. */
  flush(): Promise<unknown> {
    const providers = [this.#api.trace.getTracerProvider(), this.#api.metrics.getMeterProvider()] as Provider[];
    return Promise.allSettled(providers.map(async (provider) => (provider.getDelegate?.() ?? provider).forceFlush?.()));
  }

  #end(span: Api.Span, { outcome, error }: RunEnd): void {
    span.setAttribute('celery.state', outcome.kind);
    if (outcome.kind === 'suspended') span.setAttribute('celeriac.suspended', true);
    if (outcome.kind === 'retry') span.setAttribute('celery.retry.reason', outcome.message);
    if (outcome.kind === 'timeout') {
      span.setAttribute('error.type', 'TimeLimitExceeded');
      this.#fail(span, 'TimeLimitExceeded', errorMessage(error));
    }
    if (outcome.kind === 'failure') {
      const { excType, excArgs } = outcome.exception;
      span.setAttribute('error.type', excType);
      if (!outcome.isExpected) this.#fail(span, excType, pyStr(excArgs), outcome.traceback);
    }
    span.end();
  }

  /** Counterpart: `_trace_failure` in opentelemetry-instrumentation-celery. */
  #fail(span: Api.Span, name: string, message: string, stack: string | null = null): void {
    span.recordException({ name, message, ...(stack !== null && { stack }) });
    span.setStatus({ code: this.#api.SpanStatusCode.ERROR, message: message || name });
  }
}

function attributesOf({ name, request }: TaskContext): Api.Attributes {
  return {
    'messaging.system': 'redis',
    'messaging.operation.type': 'process',
    'messaging.operation.name': 'run',
    'messaging.destination.name': request.deliveryInfo.routingKey,
    'messaging.message.id': request.id,
    'celery.task_name': name,
    'celery.retries': request.retries,
  };
}
