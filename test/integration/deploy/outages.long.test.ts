/**
 * Causes the outage of each shipped alert, while Prometheus scrapes real processes as deploy/prometheus says. An alert
 * counts once it is pending. rules.test.yml covers the minutes until it fires.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { v7 as uuidv7 } from 'uuid';
import { parse } from 'yaml';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { tempFolder } from '../../support/fixture.ts';
import { API_KEYS, keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { launch, startWorker, type RunningWorker } from '../../support/processes.ts';
import { freePort, startServer } from '../../support/redis.ts';
import { script } from '../../support/scripts.ts';
import { until } from '../../support/until.ts';

type Incident = Readonly<Record<'kind' | 'severity' | 'subject', string>>;

const folder = join(import.meta.dirname, '..', '..', '..', 'deploy', 'prometheus');
const { fetchPrometheus } = await script('bootstrap/prometheus');
const { reasonOf, silentLog } = await script('bootstrap/log');
const programs = await fetchPrometheus(silentLog).catch((error: unknown) => ({ missing: reasonOf(error) }));
const missing = 'missing' in programs ? ` (skipped: ${programs.missing})` : '';

(missing === '' ? describe : describe.skip)(`an alert is raised${missing}`, () => {
  const raised = new Set<string>();
  let address: string;
  let api: JobApi;
  let results: RedisPort;
  let worker: RunningWorker;
  let reporter: RunningWorker;

  async function has(query: string): Promise<boolean> {
    const response = await fetch(`http://${address}/api/v1/query?query=${encodeURIComponent(query)}`);
    return ((await response.json()) as { data: { result: unknown[] } }).data.result.length > 0;
  }
  const untilSeries = (query: string): Promise<void> => until(query, () => has(query));
  async function untilAlert(name: string, labels = ''): Promise<void> {
    await untilSeries(`ALERTS{alertname="${name}",${labels}}`);
    raised.add(name);
  }
  /** Reads the overview's incidents. A scrape reuses this reading, instead of one that is up to 20 seconds old. */
  async function incidents(): Promise<Incident[]> {
    const { body } = await api.ask(keyOf('vera'), 'GET', '/cluster/warnings');
    return (body['warnings'] as Incident[]).filter(({ severity }) => severity !== 'info');
  }
  async function untilBothShow(kind: string, subject: string): Promise<void> {
    let shown: Incident | undefined;
    await until(kind, async () => (shown = (await incidents()).find((each) => each.kind === kind)));
    expect(shown?.subject).toBe(subject);
    await untilAlert('CeleryCondition', `kind="${kind}",severity="${shown?.severity}",subject="${subject}"`);
  }
  const send = (count: number, name: string, queue: string, ...args: unknown[]): Promise<unknown> =>
    Promise.all(Array.from({ length: count }, () => api.app.sendTask(name, { args, queue })));

  beforeAll(async () => {
    const urls = { broker: `${(await startServer()).url}/0`, backend: `${(await startServer()).url}/0` };
    const settings = { celeriacLeaseSeconds: 3, celeriacRecoveryInterval: 1 };
    const [metricsPort, data] = [String(await freePort()), tempFolder()];
    address = `127.0.0.1:${await freePort()}`;
    results = testPort(urls.backend);
    api = await startJobApi(urls.broker, { resultBackend: urls.backend, taskQueues: ['celery', 'reports'] });
    const config = readFileSync(join(folder, 'prometheus.yml'), 'utf8')
      .replaceAll('15s', '3s')
      .replace('evaluation_interval: 3s', 'evaluation_interval: 200ms')
      .replace('job_name: celery\n', '$&    scrape_interval: 500ms\n')
      .replace('- rules.yml', `- ${join(folder, 'rules.yml')}`)
      .replace('localhost:9464', `127.0.0.1:${metricsPort}`)
      .replace('localhost:8000', `127.0.0.1:${api.server.port}`)
      .replace("credentials: ''", `credentials: ${API_KEYS.vera.key}`);
    writeFileSync(join(data, 'config'), config);
    const flags = [
      `--config.file=${data}/config`,
      `--storage.tsdb.path=${data}/data`,
      `--web.listen-address=${address}`,
    ];
    [worker, reporter] = await Promise.all([
      startWorker(urls, { settings, args: ['-E', '-n', 'a@test', '-c', '1', '--metrics-port', metricsPort] }),
      startWorker(urls, { settings, args: ['-E', '-n', 'b@test', '-Q', 'reports'] }),
      launch('prometheus' in programs ? programs.prometheus : '', flags, {}, /ready to receive/u),
    ]);
  });

  test('by nothing in a healthy system', async () => {
    await until('the overview to have no incident', async () => (await incidents()).length === 0);
    await untilSeries('sum(up) == 2 and count(celery_worker_consuming == 1) unless count(ALERTS)');
  });

  test('by a worker that was suspended for longer than its lease', async () => {
    const gate = join(tempFolder(), 'gate');
    await send(1, 'tasks.gated_late', 'celery', '/dev/null', '', gate);
    await until('the task to start', () => existsSync(`${gate}.a@test.begun`));
    await until('its message to be held', async () => (await api.app.broker.command('HLEN', 'unacked')) === 1);
    worker.child.kill('SIGSTOP');
    await until('its recovery', async () => (await api.app.broker.command('LPOP', 'celery')) !== null);
    worker.child.kill('SIGCONT');
    writeFileSync(`${gate}.a@test`, '');
    await untilAlert('CeleryLeaseLost');
    await untilSeries('sum(celery_active_tasks) == 0');
  });

  test('by a queue whose last worker has gone', async () => {
    await reporter.stop();
    await send(1100, 'tasks.add', 'reports', 1, 2);
    await untilAlert('CeleryQueueBacklog', 'queue="reports"');
    await untilAlert('CeleryBacklogGrows', 'queue="reports"');
  });

  test('by tasks that fail', async () => {
    await send(60, 'tasks.fail', 'celery');
    await untilAlert('CeleryTasksFail', 'task_name="tasks.fail"');
    await untilAlert('CeleryTaskFailureRate');
    await untilBothShow('failing-task', 'tasks.fail');
  });

  test('by a queue that moves, but is a quarter of an hour behind', async () => {
    await send(1000, 'tasks.sleep', 'staged', 0.05);
    const messages = (await api.app.broker.command('RPOP', 'staged', 1000)) as string[];
    const oldTag = (): string => `"delivery_tag":"${uuidv7({ msecs: Date.now() - 900_000 })}"`;
    await api.app.broker.command(
      'LPUSH',
      'celery',
      ...messages.map((raw) => raw.replace(/"delivery_tag": ?"[^"]+"/u, oldTag)),
    );
    await untilAlert('CeleryOldestMessage', 'queue="celery"');
    await api.app.broker.command('DEL', 'celery');
  });

  test('while the result server may evict keys, or hides its policy', async () => {
    await results.command('CONFIG', 'SET', 'maxmemory', '1gb');
    await results.command('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-lru');
    await untilAlert('CeleryRedisMayEvict');
    await results.command('CONFIG', 'SET', 'maxmemory-policy', 'noeviction');
    await untilSeries('absent(ALERTS{alertname="CeleryRedisMayEvict"})');
    await results.command('ACL', 'SETUSER', 'default', '-info');
    await untilAlert('CeleryRedisMayEvict');
    await results.command('ACL', 'SETUSER', 'default', '+info');
  });

  test('by a full Redis', async () => {
    await api.app.broker.command('CONFIG', 'SET', 'maxmemory', 1);
    await untilBothShow('redis-full', 'broker');
    await api.app.broker.command('CONFIG', 'SET', 'maxmemory', 0);
  });

  test('by the end of the last worker, and of the manager', async () => {
    await untilSeries('sum(up) == 2 unless count(ALERTS{alertname=~"CeleryNoWorker|.*Down"})');
    await Promise.all([worker.kill(), api.stop()]);
    for (const name of ['CeleryNoWorker', 'CeleryWorkerDown', 'CeleryManagerDown']) await untilAlert(name);
  });

  test('for each rule', () => {
    const { groups } = parse(readFileSync(join(folder, 'rules.yml'), 'utf8')) as {
      groups: { rules: { alert: string }[] }[];
    };
    expect(raised).toEqual(new Set(groups.flatMap(({ rules }) => rules.map(({ alert }) => alert))));
  });
});
