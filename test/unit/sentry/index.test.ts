import { format } from 'node:util';
import { afterEach, expect, jest, test } from '@jest/globals';
import * as Sentry from '@sentry/node';
import { Celeriac } from '../../../src/index.ts';
import { celeryIntegration } from '../../../src/sentry/index.ts';
import { registeredInstruments } from '../../../src/tasks/tracing/instrument.ts';
import { instrumentSend } from '../../../src/tasks/tracing/instruments.ts';
import { runTask } from '../../../src/tasks/trace.ts';
import { suspensionFor } from '../../../src/tasks/outcome/predicates.ts';
import { bench } from '../tasks/runtime.ts';

const emitWarning = jest.spyOn(process, 'emitWarning').mockImplementation(() => undefined);

afterEach(() => {
  emitWarning.mockClear();
});

const send = (): Promise<string> => instrumentSend({}, 'celery', () => Promise.resolve('sent'));

test('a Sentry integration that is never set up warns once, and tasks are still sent', async () => {
  celeryIntegration();
  expect([...(await Promise.all([send(), send()])), await send()]).toEqual(['sent', 'sent', 'sent']);
  expect(emitWarning.mock.calls).toEqual([[expect.stringContaining('Call Sentry.init(')]]);
});

test('Sentry.init without a DSN causes no warning and registers no instrumentation', async () => {
  Sentry.init({
    dsn: '',
    defaultIntegrations: false,
    enableRuntimeChannelInjection: false,
    integrations: [celeryIntegration()],
  });
  expect(await send()).toBe('sent');
  expect([emitWarning.mock.calls, registeredInstruments.size]).toEqual([[], 0]);
  await Sentry.close();
});

test("a suspension does not fail a middleware's span, but an error does", async () => {
  Sentry.init({
    dsn: 'http://key@127.0.0.1/1',
    transport: () => ({ send: async () => ({}), flush: async () => true }),
    tracesSampleRate: 1,
    defaultIntegrations: false,
    enableRuntimeChannelInjection: false,
    integrations: [celeryIntegration()],
  });
  const spans: Sentry.Span[] = [];
  const middleware = (_task: unknown, next: () => Promise<unknown>) =>
    Sentry.startSpan({ name: 'own' }, (span) => (spans.push(span), next()));
  for (const thrown of [
    suspensionFor({ steps: [], calls: [], values: [], untilMs: null, idleMs: 0 }, 0),
    new Error('failed'),
  ]) {
    const { definition, context } = bench(() => Promise.reject(thrown), { middleware });
    await runTask(definition, context, [], {});
  }
  expect(spans.map((span) => Sentry.spanToJSON(span).status)).toEqual(['ok', 'error']);
  await Sentry.close();
});

test('an event has neither credentials nor the arguments that their sender has hidden', async () => {
  const events: Sentry.ErrorEvent[] = [];
  Sentry.init({
    dsn: 'http://key@127.0.0.1/1',
    transport: () => ({ send: async () => ({}), flush: async () => true }),
    beforeSend: (event) => (events.push(event), null),
    defaultIntegrations: false,
    enableRuntimeChannelInjection: false,
    integrations: [celeryIntegration()],
  });
  const pay = new Celeriac('shop').task('pay', (card: string, password: string) =>
    Promise.reject(new Error(`${card.length} digits with password=${password}`)),
  );
  const call = { args: ['4111'] as [string], kwargs: { password: 'abc' } };
  await pay.apply({ ...call, argsrepr: '(<card>,)' });
  await pay.apply({ ...call, argsrepr: "('4111',)", kwargsrepr: '...' });
  await pay.apply({ args: ['4111', 'abc'] });
  await Sentry.close();
  expect(events.map(({ extra }) => extra?.['celery-job'])).toEqual([
    { task_name: 'pay', args: '(<card>,)', kwargs: { password: '********' } },
    { task_name: 'pay', args: ['4111'], kwargs: '...' },
    { task_name: 'pay', args: ['4111', '********'], kwargs: {} },
  ]);
  expect(events[0]?.exception?.values?.[0]?.value).toBe('4 digits with password=********');
});

test("a run's breadcrumbs, and the events that its code captures, have no credentials", async () => {
  const events: Sentry.ErrorEvent[] = [];
  Sentry.init({
    dsn: 'http://key@127.0.0.1/1',
    transport: () => ({ send: async () => ({}), flush: async () => true }),
    beforeSend: (event) => (events.push(event), null),
    defaultIntegrations: false,
    enableRuntimeChannelInjection: false,
    integrations: [celeryIntegration()],
  });
  const login = { user: 'ann', password: 'hunter2' };
  const sync = new Celeriac('shop').task('sync', () => {
    Sentry.addBreadcrumb({ category: 'console', message: format(login), data: { arguments: [login] } });
    Sentry.addBreadcrumb({ category: 'http', data: { 'http.query': '?page=2&access_token=hunter2' } });
    Sentry.captureException(new Error('no reply from postgres://ann:hunter2@db/shop'));
    Sentry.captureMessage('refused: password=hunter2');
    throw new Error('failed');
  });
  await sync.apply();
  await Sentry.close();
  expect(events).toHaveLength(3);
  expect(JSON.stringify(events)).not.toContain('hunter2');
  expect(events[2]?.breadcrumbs).toMatchObject([
    { message: "{ user: 'ann', password: '********' }", data: { arguments: [{ user: 'ann', password: '********' }] } },
    { data: { 'http.query': '?page=2&access_token=********' } },
  ]);
  expect(login.password).toBe('hunter2');
});

test.each(['stream', 'static'] as const)(
  'spans (%s), extra data, contexts and events outside a run have no credentials',
  async (traceLifecycle) => {
    const envelopes: unknown[] = [];
    Sentry.init({
      dsn: 'http://key@127.0.0.1/1',
      transport: () => ({ send: async (envelope) => (envelopes.push(envelope), {}), flush: async () => true }),
      tracesSampleRate: 1,
      traceLifecycle,
      defaultIntegrations: false,
      enableRuntimeChannelInjection: false,
      integrations: [celeryIntegration()],
    });
    const sync = new Celeriac('shop').task('sync', () => {
      const attributes = { 'url.full': 'https://crm/?access_token=hunter2', 'gen_ai.usage.input_tokens': 4711 };
      Sentry.startSpan({ name: 'connect postgres://ann:hunter2@db/shop', attributes }, () => undefined);
      Sentry.captureMessage('slow', { extra: { password: 'hunter2' }, contexts: { crm: { apiKey: 'hunter2' } } });
    });
    await sync.apply();
    Sentry.captureMessage('outside: password=hunter2');
    await Sentry.close();
    const sent = JSON.stringify(envelopes);
    expect(sent).not.toContain('hunter2');
    for (const kept of ['crm/?access_token=********', '4711', '"apiKey":"********"', 'outside: password=********'])
      expect(sent).toContain(kept);
  },
);
