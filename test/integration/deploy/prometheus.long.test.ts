/**
 * Tests deploy/prometheus and deploy/grafana. promtool runs the rule tests, and Prometheus scrapes a
 * busy worker: every dashboard panel and every metric in the rules must have data.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { parse, stringify } from 'yaml';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, onCleanup, tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { freePort } from '../../support/redis.ts';
import { script } from '../../support/scripts.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const folder = join(root, 'deploy', 'prometheus');
const run = promisify(execFile);

const { fetchPrometheus } = await script('bootstrap/prometheus');
const { reasonOf, silentLog } = await script('bootstrap/log');
const programs = await fetchPrometheus(silentLog).catch((error: unknown) => ({ missing: reasonOf(error) }));
const missing = 'missing' in programs ? ` (skipped: ${programs.missing})` : '';
const { prometheus, promtool } = 'missing' in programs ? { prometheus: '', promtool: '' } : programs;

interface Board {
  readonly panels: readonly {
    readonly title: string;
    readonly targets: readonly { readonly expr: string; readonly legendFormat: string }[];
  }[];
}
interface Rules {
  readonly groups: readonly { readonly rules: readonly { readonly alert: string; readonly expr: string }[] }[];
}
interface Sample {
  readonly metric: Readonly<Record<string, string>>;
  readonly value: readonly [number, string];
}

const board = JSON.parse(readFileSync(join(root, 'deploy', 'grafana', 'celery.json'), 'utf8')) as Board;
const targets = board.panels.flatMap(({ title, targets: each }) => each.map((target) => ({ title, ...target })));
const { groups } = parse(readFileSync(join(folder, 'rules.yml'), 'utf8')) as Rules;
const rules = groups.flatMap((group) => group.rules);
const scaling = parse(readFileSync(join(root, 'deploy', 'kubernetes', 'scaling.yaml'), 'utf8')) as {
  readonly spec: { readonly triggers: readonly [{ readonly metadata: { readonly query: string } }] };
};

(missing === '' ? describe : describe.skip)(`with a real Prometheus${missing}`, () => {
  test("promtool's tests of the rules pass, and each alert has one", async () => {
    await run(promtool, ['test', 'rules', 'rules.test.yml'], { cwd: folder });
    await run(promtool, ['check', 'config', 'prometheus.yml'], { cwd: folder });
    const tested = readFileSync(join(folder, 'rules.test.yml'), 'utf8');
    expect(rules.filter(({ alert }) => !tested.includes(`alertname: ${alert}\n`))).toEqual([]);
  });

  describe('that scrapes a busy worker', () => {
    const data = tempFolder();
    const server = useRedis();
    let client: Celeriac;
    let address: string;

    beforeAll(async () => {
      const url = server.freshDb();
      const [port, metricsPort] = [await freePort(), await freePort()];
      await startWorker({ broker: url }, { args: ['--metrics-port', String(metricsPort)] });
      client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));

      const config = parse(readFileSync(join(folder, 'prometheus.yml'), 'utf8')) as Record<string, unknown>;
      const scraped = stringify({
        ...config,
        global: { scrape_interval: '500ms', evaluation_interval: '500ms' },
        rule_files: [join(folder, 'rules.yml')],
        scrape_configs: [{ job_name: 'celery', static_configs: [{ targets: [`127.0.0.1:${metricsPort}`] }] }],
      });
      writeFileSync(join(data, 'prometheus.yml'), scraped);
      address = `http://127.0.0.1:${port}`;
      const scraper = spawn(
        prometheus,
        [
          `--config.file=${join(data, 'prometheus.yml')}`,
          `--storage.tsdb.path=${join(data, 'data')}`,
          `--web.listen-address=127.0.0.1:${port}`,
        ],
        { stdio: 'ignore' },
      );
      onCleanup(() => scraper.kill() && once(scraper, 'exit'));
    });

    async function query(expr: string): Promise<readonly Sample[]> {
      const response = await fetch(`${address}/api/v1/query?${new URLSearchParams({ query: expr }).toString()}`);
      const {
        status,
        error,
        data: found,
      } = (await response.json()) as {
        readonly status: string;
        readonly error?: string;
        readonly data: { readonly result: readonly Sample[] };
      };
      if (status !== 'success') throw new Error(`${expr}: ${error}`);
      return found.result;
    }

    test('every panel shows data, with the labels that its legend names', async () => {
      const empty = new Set(targets.map(({ expr }) => expr));
      await until('each panel to have data', async () => {
        // Keep sending tasks, so that rate queries have data.
        await client.sendTask('tasks.add', { args: [1, 2] });
        await client.sendTask('tasks.fail_again');
        for (const { expr, legendFormat } of targets) {
          if (!empty.has(expr)) continue;
          const samples = await query(expr.replaceAll('$__rate_interval', '30s')).catch(() => []);
          const labels = [...legendFormat.matchAll(/\{\{(\w+)\}\}/gu)].map(([, name]) => name as string);
          const isShown = samples.some(
            ({ metric, value }) => Number.isFinite(Number(value[1])) && labels.every((label) => label in metric),
          );
          if (isShown) empty.delete(expr);
        }
        return empty.size === 0;
      }).catch((cause: unknown) => {
        throw new Error(`these panel queries have no data:\n${[...empty].join('\n')}`, { cause });
      });
    });

    test('every metric in the alert rules exists, all rules are healthy, and none fires', async () => {
      const names = new Set(rules.flatMap(({ expr }) => expr.match(/\bcelery_\w+/gu) ?? []));
      for (const name of names) expect([name, await query(`count(${name})`)]).toEqual([name, [expect.anything()]]);
      const response = await fetch(`${address}/api/v1/rules`);
      const { data: found } = (await response.json()) as {
        data: { groups: { rules: { name: string; health: string; state: string }[] }[] };
      };
      const told = found.groups.flatMap((group) => group.rules);
      expect(told.map(({ name, health }) => [name, health])).toEqual(rules.map(({ alert }) => [alert, 'ok']));
      expect(told.filter(({ state }) => state === 'firing')).toEqual([]);
    });

    test('the autoscaling query returns a single value', async () => {
      expect(await query(scaling.spec.triggers[0].metadata.query)).toHaveLength(1);
    });
  });
});
