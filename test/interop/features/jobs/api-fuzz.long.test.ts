/**
 * The job manager conforms to its OpenAPI document for any input. Schemathesis generates valid and invalid requests
 * from the document, and chains related operations. The manager, the worker and Redis are real.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { tempFolder, useRedis } from '../../../support/fixture.ts';
import { findPython, launch, startWorker, type RunningWorker } from '../../../support/processes.ts';

const root = join(import.meta.dirname, '..', '..', '..', '..');
const KEY = randomUUID();

/** An app whose tasks accept any arguments. */
const SOURCE = `
import { Celeriac } from ${JSON.stringify(join(root, 'dist', 'index.js'))};
const url = process.env.INTEROP_BROKER;
export const app = new Celeriac('fuzz', { brokerUrl: url, resultBackend: process.env.INTEROP_BACKEND, celeriacManagerRateLimit: 0 });
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
app.task('fuzz.quick', { typing: false }, () => 1);
app.task('fuzz.fails', { typing: false }, () => { throw new Error('as it should'); });
app.task('fuzz.steps', { typing: false, bind: true }, (task) =>
  task.processWithCheckpoints(Array.from({ length: 100 }, (_, i) => i), () => pause(20), { every: 1 }));
`;

let folder: string;
const redis = useRedis();
let manager: RunningWorker;

beforeAll(async () => {
  folder = tempFolder();
  const app = join(folder, 'app.mjs');
  await writeFile(app, SOURCE);
  const urls = { broker: redis.freshDb(), backend: redis.freshDb() };
  const env = {
    ...process.env,
    INTEROP_BROKER: urls.broker,
    INTEROP_BACKEND: urls.backend,
    CELERIAC_MANAGER_API_KEYS: JSON.stringify({ fuzz: { key: KEY, role: 'admin' } }),
  };
  const command = [join(root, 'dist', 'cli', 'main.js'), '-A', app, 'manager', '--port', '0'];
  [, manager] = await Promise.all([
    startWorker(urls, { app, args: ['-c', '20'] }),
    launch(process.execPath, command, env, /manager ready at/u),
  ]);
});

const urlOf = (): string => /manager ready at (http:\S+)\/api\/v1/u.exec(manager.output())?.[1] ?? '';

test('the API docs page loads all its assets from the manager, as its content security policy allows', async () => {
  for (const path of ['/docs', '/docs/', '/api/v1/docs']) {
    const page = await fetch(urlOf() + path);
    const text = await page.text();
    expect([page.status, page.headers.get('content-type')]).toEqual([200, 'text/html; charset=utf-8']);
    expect(page.headers.get('content-security-policy')).toContain("script-src 'self'");
    const files = [...text.matchAll(/(?:src|href)="([^"]+)"/gu)].map(([, file = '']) => new URL(file, page.url));
    expect(files).toHaveLength(3);
    for (const file of files) expect([file.origin, (await fetch(file)).status]).toEqual([urlOf(), 200]);
  }
});

const OF_OPERATORS = '^/api/v1/(history|cluster|dead-letters|schedules|statistics|waiting)';

test.each([
  ['jobs', 300, ['--exclude-path-regex', OF_OPERATORS]],
  // No schema can say which cursors, states and times exist. Routes that wait for answers of workers take a second each.
  [
    'operators',
    100,
    [
      '--include-path-regex',
      OF_OPERATORS,
      '--exclude-path-regex',
      '/cluster/(?!queues$)',
      '--exclude-checks',
      'positive_data_acceptance',
      '--phases',
      'coverage,fuzzing',
    ],
  ],
])(
  'the routes for %s answer valid and invalid requests as the OpenAPI document specifies',
  async (_whom, least, selection) => {
    // prettier-ignore
    const args = [
    '-m', 'schemathesis.cli', '--no-color', 'run', `${urlOf()}/openapi.json`, '--header', `X-API-Key: ${KEY}`,
    '--seed', '7', '--max-examples', '5', '--generation-database', 'none', '--continue-on-failure', '--no-shrink',
    // A slow machine must not fail the test. Streams are excluded because they stay open until their job ends.
    '--suppress-health-check', 'all', '--request-timeout', '120', '--exclude-operation-id', 'streamJob', ...selection,
  ];
    const env = {
      ...process.env,
      PYTHONPATH: join(root, 'test', 'support', 'python'),
      SCHEMATHESIS_HOOKS: 'api_fuzz',
    };
    const run = promisify(execFile)(findPython() as string, args, { cwd: folder, env, maxBuffer: 64 * 1024 * 1024 });
    const { code, stdout } = await run.then(
      (done) => ({ code: 0, ...done }),
      (error: unknown) => error as { code: number; stdout: string },
    );
    expect(code === 0 ? '' : stdout).toBe('');
    // Check that the fuzzer generated enough requests.
    expect(Number(/(\d+) generated/u.exec(stdout)?.[1])).toBeGreaterThan(least);
    expect(manager.output()).not.toContain('failed');
  },
  900_000,
);
