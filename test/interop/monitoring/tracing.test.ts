/**
 * One trace runs from a Python producer with OpenTelemetry's instrumentation, through a celeriac task, to the Python
 * task that it sends. Each span is a child of the previous one.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { python, startPythonWorker, startWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

interface Span {
  readonly name: string;
  readonly trace: string;
  readonly id: string;
  readonly parent: string | null;
}

const redis = useRedis();
let folder: string;

beforeAll(() => {
  folder = tempFolder();
});

test.each(['async', 'prefork'])(
  'one trace links a Python producer, a celeriac task in pool %s, and the Python task that it sends',
  async (pool) => {
    const urls = { broker: redis.freshDb() };
    const file = join(folder, pool);
    await Promise.all([
      startPythonWorker(urls, { app: 'traced_app', args: ['-P', 'solo', '-Q', 'python'] }),
      startWorker(urls, {
        app: join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'traced.mjs'),
        args: ['-P', pool, '-c', '1'],
        env: { TRACED_SPANS: file },
      }),
    ]);
    const [request, sent, last] = (await python(
      urls,
      `
from traced_app import *
with trace.get_tracer('producer').start_as_current_span('request') as span:
    # Sentry's integration adds such headers.
    result = relay.apply_async(headers={'headers': {'sentry-trace': 'other'}})
    last = result.get(timeout=60)
print(json.dumps([span_of(span), span_of(ended.get_finished_spans()[0]), last]))`,
    )) as [Span, Span, Span];

    let ours: Span[] = [];
    await until('both spans have ended', () => {
      const lines = existsSync(file) ? readFileSync(file, 'utf8').trim().split('\n') : [];
      ours = lines.map((line) => JSON.parse(line) as Span);
      return ours.length === 2;
    });
    const spanOf = (name: string): Span | undefined => ours.find((span) => span.name === name);
    const chain = [request, sent, spanOf('run traced.relay'), spanOf('apply_async traced.python'), last];
    expect(chain.map((span) => span?.name)).toEqual([
      'request',
      'apply_async/traced.relay',
      'run traced.relay',
      'apply_async traced.python',
      'run/traced.python',
    ]);
    expect(chain.map((span) => span?.trace)).toEqual(chain.map(() => request.trace));
    expect(chain.map((span) => span?.parent)).toEqual([null, ...chain.slice(0, -1).map((span) => span?.id)]);
  },
);
