import { afterEach, expect, jest, test } from '@jest/globals';
import * as Sentry from '@sentry/node';
import { celeryIntegration } from '../../../src/sentry/index.ts';
import { registeredInstruments } from '../../../src/tasks/tracing/instrument.ts';
import { instrumentSend } from '../../../src/tasks/tracing/instruments.ts';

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
