/** Spans, using OpenTelemetry's real API with a provider that only records them. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import {
  context,
  propagation,
  ROOT_CONTEXT,
  SpanStatusCode,
  trace,
  TraceFlags,
  type Context,
  type Span,
  type SpanOptions,
  type Tracer,
} from '@opentelemetry/api';
import { Retry, suspensionFor, type RetryPlan } from '../../../src/tasks/outcome/predicates.ts';
import { runTask } from '../../../src/tasks/trace.ts';
import { instrumentSend, isInstrumented } from '../../../src/tasks/tracing/instruments.ts';
import { bench } from './runtime.ts';

interface Written {
  readonly name: string;
  readonly options: SpanOptions;
  readonly traceId: string;
  readonly parentId: string | undefined;
  readonly spanId: string;
  status?: unknown;
  exception?: unknown;
  isEnded: boolean;
}

const spans: Written[] = [];
/** If true, the propagator also writes Sentry's header. */
let isSentry = false;
const storage = new AsyncLocalStorage<Context>();

function start(name: string, options: SpanOptions = {}, parent: Context = context.active()): Span {
  const above = trace.getSpanContext(parent);
  const spanId = String(spans.length + 1).padStart(16, '0');
  const traceId = above?.traceId ?? '1'.repeat(32);
  const written: Written = { name, options, traceId, parentId: above?.spanId, spanId, isEnded: false };
  spans.push(written);
  const span: Partial<Span> = {
    spanContext: () => ({ traceId, spanId, traceFlags: TraceFlags.SAMPLED }),
    setAttribute: () => span as Span,
    recordException: (exception) => void (written.exception = exception),
    setStatus: (status) => {
      written.status = status;
      return span as Span;
    },
    end: () => void (written.isEnded = true),
  };
  return span as Span;
}

const tracer = {
  startSpan: start,
  startActiveSpan: (
    name: string,
    options: SpanOptions,
    ...rest: [Context, (span: Span) => unknown] | [(span: Span) => unknown]
  ) => {
    const work = rest.at(-1) as (span: Span) => unknown;
    const parent = rest.length === 2 ? rest[0] : context.active();
    const span = start(name, options, parent);
    return context.with(trace.setSpan(parent, span), () => work(span));
  },
} as unknown as Tracer;

beforeAll(() => {
  expect(isInstrumented()).toBe(false);
  context.setGlobalContextManager({
    active: () => storage.getStore() ?? ROOT_CONTEXT,
    with: (active, work, self, ...args) => storage.run(active, () => work.apply(self as never, args)),
    bind: (_active, target) => target,
    enable: () => undefined as never,
    disable: () => undefined as never,
  });
  propagation.setGlobalPropagator({
    inject: (active, carrier, setter) => {
      const { traceId, spanId } = trace.getSpanContext(active) ?? {};
      setter.set(carrier, 'traceparent', `00-${traceId ?? ''}-${spanId ?? ''}-01`);
      if (isSentry) setter.set(carrier, 'sentry-trace', `${traceId ?? ''}-${spanId ?? ''}-1`);
    },
    extract: (active, carrier, getter) => {
      const [, traceId, spanId] = String(getter.get(carrier, 'traceparent') ?? '').split('-');
      if (traceId === undefined || spanId === undefined) return active;
      return trace.setSpanContext(active, { traceId, spanId, traceFlags: TraceFlags.SAMPLED });
    },
    fields: () => ['traceparent'],
  });
  trace.setGlobalTracerProvider({ getTracer: () => tracer });
});
beforeEach(() => {
  spans.splice(0);
  isSentry = false;
});
afterAll(() => {
  trace.disable();
  context.disable();
  propagation.disable();
});

const traceparent = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`;

test("a task's span continues the trace of its message, and the tasks that it sends inherit the trace", async () => {
  const headers: Record<string, unknown> = { task: 'tasks.next', id: 'id-2' };
  const send = async (): Promise<void> => {
    await instrumentSend(headers, 'mails', () => Promise.resolve());
  };
  const { definition, context: task } = bench(send, {}, { headers: { traceparent } });
  expect(await runTask(definition, task, [], {})).toMatchObject({ kind: 'success' });
  expect(spans).toMatchObject([
    {
      name: 'run tasks.t',
      traceId: 'a'.repeat(32),
      parentId: 'b'.repeat(16),
      isEnded: true,
      options: {
        attributes: { 'messaging.system': 'redis', 'messaging.message.id': 'id-1', 'celery.task_name': 'tasks.t' },
      },
    },
    {
      name: 'apply_async tasks.next',
      traceId: 'a'.repeat(32),
      parentId: '0000000000000001',
      isEnded: true,
      options: { attributes: { 'messaging.destination.name': 'mails', 'messaging.message.id': 'id-2' } },
    },
  ]);
  expect(headers['traceparent']).toBe(`00-${'a'.repeat(32)}-0000000000000002-01`);
});

test('a failure marks the span as an error, unless the throws option lists it', async () => {
  const fail = (): never => {
    throw new RangeError('no');
  };
  const unexpected = bench(fail);
  await runTask(unexpected.definition, unexpected.context, [], {});
  const expected = bench(fail, { throws: [RangeError] });
  await runTask(expected.definition, expected.context, [], {});
  expect(spans.map(({ status, isEnded }) => [status !== undefined, isEnded])).toEqual([
    [true, true],
    [false, true],
  ]);
  expect(spans.map(({ exception }) => exception)).toEqual([expect.objectContaining({ message: 'no' }), undefined]);
});

test('a failed send ends its span with the error and rethrows it', async () => {
  const sending = instrumentSend({ task: 't', id: '1' }, 'q', () => Promise.reject(new Error('away')));
  await expect(sending).rejects.toThrow('away');
  expect(spans).toMatchObject([{ isEnded: true, status: { message: 'away' } }]);
});

test('outside of any span, a message stays in the trace that its headers name', async () => {
  const headers = { task: 't', id: '1', traceparent };
  await instrumentSend(headers, 'q', () => Promise.resolve());
  expect(spans).toMatchObject([{ traceId: 'a'.repeat(32), parentId: 'b'.repeat(16) }]);
  expect(headers.traceparent).not.toBe(traceparent);
});

test('the Sentry trace and custom headers are copied into the nested headers field that Python workers read', async () => {
  isSentry = true;
  const outside = { tenant: 'acme', traceparent };
  const headers: Record<string, unknown> = {
    task: 't',
    id: '1',
    ...outside,
    headers: { 'sentry-trace': 'old', user: 7 },
  };
  await instrumentSend(headers, 'q', () => Promise.resolve());
  const { traceparent: written, 'sentry-trace': sentry } = headers;
  expect(sentry).toBe(`${'a'.repeat(32)}-0000000000000001-1`);
  expect(headers['headers']).toEqual({ tenant: 'acme', user: 7, traceparent: written, 'sentry-trace': sentry });
});

test.each([
  [
    'a suspension',
    suspensionFor({ steps: [], calls: [], values: [], untilMs: null, idleMs: 0 }, 0),
    { code: SpanStatusCode.OK },
  ],
  ['a retry', new Retry({ args: null, kwargs: null } as RetryPlan, 'later'), undefined],
])("only a suspension gives a middleware's span a final status: %s", async (_, thrown, status) => {
  const middleware = (_task: unknown, next: () => Promise<unknown>) => tracer.startActiveSpan('own', {}, () => next());
  const { definition, context: task } = bench(() => Promise.reject(thrown), { middleware });
  await runTask(definition, task, [], {});
  expect(spans.map((span) => [span.name, span.status])).toEqual([
    ['run tasks.t', undefined],
    ['own', status],
  ]);
});
