/** With the real SDKs of both languages, the same producers give the same errors, users, traces and check-ins with either worker. */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import * as Sentry from '@sentry/node';
import { join } from 'node:path';
import { EntrySender } from '../../../src/beat/send.ts';
import { Celeriac, crontab, schedule } from '../../../src/index.ts';
import { celeryIntegration } from '../../../src/sentry/index.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { python, startPythonWorker, startWorker } from '../../support/processes.ts';
import { startSentrySink, type SentrySink } from '../../support/sentry-sink.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'sentry.mjs');

const redis = useRedis();
let sink: SentrySink;

beforeAll(async () => {
  sink = await startSentrySink();
  const integration = celeryIntegration({ monitorBeatTasks: true, excludeBeatTasks: [/^quiet/u] });
  Sentry.init({
    dsn: sink.dsn,
    tracesSampleRate: 1,
    defaultIntegrations: false,
    enableRuntimeChannelInjection: false,
    integrations: [integration],
  });
  onCleanup(() => Sentry.close());
});
beforeEach(() => {
  for (const items of [sink.errors, sink.spans, sink.checkIns]) items.length = 0;
});

/** Sends each call in a trace of its own, and prints the ids of the traces with their names. */
const producer = (dsn: string): string => `
from sentry_app import *
from celery import chord
from celery.schedules import crontab
report_to('${dsn}')
traces = {}
for name, call in {
    'ann': pay.s('ann', 1), 'bob': pay.s('bob', 0.1), 'plain': fail.s('no user'), 'flaky': flaky.s(),
    'expected': expected.s(), 'ignore': ignore.s(), 'reject': reject.s(),
    'chain': echo.s('end of a chain') | echo.s() | fail.s(),
    'chord': chord([echo.s(1), echo.s(2)], fail.si('body of a chord')),
    'callback': echo.s('callback').set(link=fail.s()),
}.items():
    sentry_sdk.continue_trace({})
    with sentry_sdk.start_span(name='request', parent_span=None) as span:
        call.apply_async()
        traces[span.trace_id] = name
send_as_beat('python-ok', 'echo', [1], crontab(minute='*/5'))
send_as_beat('python-error', 'expected', [], 120)
sentry_sdk.flush()
print(json.dumps(traces))`;

/** Sends from this process, as a client and as beat. @returns the id of the client's trace */
async function produceHere(url: string): Promise<string> {
  const app = autoClose(new Celeriac('client', { brokerUrl: url }));
  const beat = new EntrySender(app);
  const entry = { task: 'echo', args: [1], kwargs: {}, options: {} };
  await beat.send({ ...entry, name: 'node-ok', schedule: crontab({ minute: '*/5' }) }, beat.begin(0));
  await beat.send({ ...entry, name: 'node-error', task: 'expected', args: [], schedule: schedule(120) }, beat.begin(0));
  await beat.send({ ...entry, name: 'quiet-one', schedule: schedule(120) }, beat.begin(0));
  await beat.send({ ...entry, name: 'too-often', schedule: schedule(90) }, beat.begin(0));
  const traceId = await Sentry.startNewTrace(() =>
    Sentry.startSpan({ name: 'request' }, async (span) => {
      await app.sendTask('fail', { args: ['sent by Node'] });
      return span.spanContext().traceId;
    }),
  );
  await Promise.all([app.close(), Sentry.flush()]);
  return traceId;
}

test.each(['Python', 'celeriac'])(
  'a %s worker reports the expected errors, users, traces and cron check-ins to Sentry',
  async (kind) => {
    const urls = { broker: redis.freshDb() };
    const env = { SINK_DSN: sink.dsn };
    const [worker, ofPython, ofNode] = await Promise.all([
      kind === 'Python'
        ? startPythonWorker(urls, { app: 'sentry_app', args: ['-P', 'threads', '-c', '4'], env })
        : startWorker(urls, { app: APP, env }),
      python(urls, producer(sink.dsn)) as Promise<Record<string, string>>,
      produceHere(urls.broker),
    ]);
    await until('all errors and check-ins have arrived', () => sink.errors.length >= 8 && sink.checkIns.length >= 8);
    await worker.stop();

    const traces = { ...ofPython, [ofNode]: 'node' };
    const errors = sink.errors.map(({ exception, contexts, user }) => [
      traces[contexts.trace.trace_id],
      exception.values.at(-1)?.value,
      user?.id,
    ]);
    expect(errors.sort()).toEqual([
      ['ann', 'declined for ann', 'ann'],
      ['bob', 'declined for bob', 'bob'],
      ['callback', 'callback', undefined],
      ['chain', 'end of a chain', undefined],
      ['chord', 'body of a chord', undefined],
      ['flaky', 'attempt 1', undefined],
      ['node', 'sent by Node', undefined],
      ['plain', 'no user', undefined],
    ]);
    expect(sink.errors.find(({ user }) => user?.id === 'ann')).toMatchObject({
      tags: { celery_task_id: expect.any(String) },
      extra: { 'celery-job': { task_name: 'pay', args: ['ann', 1], kwargs: {} } },
    });

    const ofChain = sink.spans.filter((span) => traces[span.trace_id] === 'chain');
    const runs = ofChain.filter((span) => span.is_segment && span.attributes['sentry.op']?.value === 'queue.process');
    expect(runs.map(({ name }) => name).sort()).toEqual(['echo', 'echo', 'fail']);
    for (const run of runs) expect(ofChain.map((span) => span.span_id)).toContain(run.parent_span_id);

    for (const beat of ['python', 'node']) {
      for (const [status, due] of [
        ['ok', { type: 'crontab', value: '*/5 * * * *' }],
        ['error', { type: 'interval', value: 2, unit: 'minute' }],
      ] as const) {
        const checkIns = sink.checkIns.filter(({ monitor_slug: slug }) => slug === `${beat}-${status}`);
        expect(checkIns.map((checkIn) => checkIn.status).sort()).toEqual(['in_progress', status].sort());
        expect(new Set(checkIns.map(({ check_in_id: id }) => id)).size).toBe(1);
        for (const checkIn of checkIns) expect(checkIn.monitor_config).toEqual({ schedule: due, timezone: 'UTC' });
      }
    }
    expect(sink.checkIns).toHaveLength(8);
  },
);
