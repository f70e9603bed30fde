import { afterEach, expect, test } from '@jest/globals';
import { collectDefaultMetrics, Counter, Gauge, Histogram, register, Registry } from 'prom-client';
import type { WorkerSnapshot } from '../../../../src/worker/metrics/snapshot.ts';
import { WorkerMetrics } from '../../../../src/worker/metrics/metrics.ts';
import { TaskCounters } from '../../../../src/worker/metrics/task-counters.ts';

const figures: WorkerSnapshot = {
  isConsuming: true,
  active: new Map(),
  reserved: 0,
  limited: 0,
  held: 0,
  prefetchCount: 0,
  pool: { size: 1, concurrency: 1, capacity: 1 },
  reconnects: 0,
  leaseLosses: 0,
  mayEvict: false,
};

afterEach(() => register.clear());

/** Returns the series (name and labels) that occur more than once. */
function repeated(text: string): string[] {
  const names = text.split('\n').flatMap((line) => /^[a-z][^ ]*/u.exec(line) ?? []);
  return names.filter((name, i) => names.indexOf(name) !== i);
}

test("the app's own metrics are exported too, even if some collide, throw or hang", async () => {
  collectDefaultMetrics();
  new Counter({ name: 'orders', help: 'Of the app.' }).inc(3);
  new Gauge({ name: 'celery_queue_length', help: 'A name of ours.' }).set(77);
  new Gauge({
    name: 'broken',
    help: 'It cannot be gathered.',
    collect() {
      throw new Error('as it should');
    },
  });
  new Gauge({ name: 'stuck', help: 'It never comes.', collect: () => new Promise<void>(() => undefined) });
  const metrics = new WorkerMetrics({
    tally: new TaskCounters(),
    taskNames: () => [],
    figures: () => figures,
    queues: async () => new Map([['celery', { length: 2, limited: 1, oldestSeconds: 5 }]]),
  });
  const text = await metrics.text();
  metrics.stop();
  expect(text).toContain('\norders 3\n');
  expect(text).not.toMatch(/ 77\n|broken|stuck/u);
  expect(repeated(text)).toEqual([]);
});

test("an OpenMetrics registry is exported without exemplars, under the names that the app's own scrape has", async () => {
  register.setContentType(Registry.OPENMETRICS_CONTENT_TYPE as never);
  register.setDefaultLabels({ shop: 'a # {b} c' });
  const metrics = new WorkerMetrics({
    tally: new TaskCounters(),
    taskNames: () => [],
    figures: () => figures,
    queues: async () => new Map(),
  });
  const samples = async (): Promise<string[]> =>
    (await metrics.text()).split('\n').filter((line) => line.startsWith('shop_'));
  try {
    const [config, exemplar] = [{ help: 'Of the app.', enableExemplars: true }, { exemplarLabels: { traceId: 'abc' } }];
    new Counter({ ...config, name: 'shop_orders_total' }).inc({ ...exemplar, value: 1 });
    new Counter({ ...config, name: 'shop_mails' }).inc({ ...exemplar, value: 2 });
    new Histogram({ ...config, name: 'shop_seconds', buckets: [1] }).observe({ ...exemplar, value: 3 });
    const expected = [
      'shop_orders_total{shop="a # {b} c"} 1',
      'shop_mails_total{shop="a # {b} c"} 2',
      'shop_seconds_bucket{le="1",shop="a # {b} c"} 0',
      'shop_seconds_bucket{le="+Inf",shop="a # {b} c"} 1',
      'shop_seconds_sum{shop="a # {b} c"} 3',
      'shop_seconds_count{shop="a # {b} c"} 1',
    ];
    expect(await samples()).toEqual(expected);
    // The app's own scrape renames its counters in place.
    expect(await register.metrics()).toContain('# {traceId="abc"}');
    expect(await samples()).toEqual(expected);
  } finally {
    metrics.stop();
    register.setContentType(Registry.PROMETHEUS_CONTENT_TYPE);
  }
});

test('all queue metrics of one scrape come from the same snapshot', async () => {
  let length = 0;
  const metrics = new WorkerMetrics({
    tally: new TaskCounters(),
    taskNames: () => [],
    figures: () => figures,
    queues: async () => {
      length += 1;
      return new Map([['celery', { length, limited: length, oldestSeconds: length }]]);
    },
  });
  for (const now of [1, 2]) {
    const text = await metrics.text();
    for (const name of ['celery_queue_length', 'redis_queue_length', 'celery_queue_oldest_message_age_seconds'])
      expect(text).toContain(`\n${name}{queue="celery"} ${now}\n`);
  }
  metrics.stop();
});

test('the counters of a registered task are exported as 0 before its first run', async () => {
  const metrics = new WorkerMetrics({
    tally: new TaskCounters(),
    taskNames: () => ['nightly'],
    figures: () => figures,
    queues: async () => undefined,
  });
  const lines = (await metrics.text()).split('\n');
  metrics.stop();
  expect(lines).toEqual(
    expect.arrayContaining([
      'celery_tasks_total{task_name="nightly",status="FAILURE"} 0',
      'celery_tasks_total{task_name="nightly",status="SUCCESS"} 0',
      'celery_tasks_total{task_name="unknown",status="FAILURE"} 0',
      'celery_task_total{status="FAILURE"} 0',
      'celery_task_retries_total{task_name="nightly"} 0',
    ]),
  );
});
