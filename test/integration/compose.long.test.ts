/**
 * Tests docker-compose.yml without Docker, by running Redis and the worker with the commands in that file. The contents
 * of the images are read from the Dockerfiles; `npm run test:images` builds them.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parse } from 'yaml';
import { Celeriac } from '../../src/app/app.ts';
import { resolveConfig } from '../../src/config/config.ts';
import type { RedisPort } from '../../src/redis/base/port.ts';
import { testPort } from '../support/channel.ts';
import { autoClose, onCleanup, tempFolder } from '../support/fixture.ts';
import { findPython, launch } from '../support/processes.ts';
import { freePort, startServer, type TestServer } from '../support/redis.ts';
import { until } from '../support/until.ts';

interface Service {
  readonly build?: string | { readonly context: string; readonly dockerfile: string };
  readonly image?: string;
  readonly command?: string | readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly ports?: readonly string[];
  readonly logging?: { readonly options: Readonly<Record<string, string>> };
  readonly healthcheck?: { readonly test: readonly string[] };
}

const root = join(import.meta.dirname, '..', '..');
const read = (name: string): string => readFileSync(join(root, name), 'utf8');

/** Substitutes ${NAME:?error} and ${NAME:-default} as Compose does. */
function interpolate(text: string, variables: Readonly<Record<string, string>>): string {
  return text.replace(
    /\$\{(\w+):([?-])([^}]*)\}/g,
    (_all, name: string, kind: string, rest: string) => variables[name] ?? (kind === '-' ? rest : fail(rest)),
  );
}

function fail(message: string): never {
  throw new Error(message);
}

const password = 'anyletters0';
const login = 'someone:secret0';
const given = { REDIS_PASSWORD: password, FLOWER_BASIC_AUTH: login, MANAGER_API_KEY: 'a-key-of-the-admin' };
const compose = parse(interpolate(read('docker-compose.yml'), given), { merge: true }) as {
  readonly services: Readonly<Record<'redis' | 'worker' | 'worker-slow' | 'flower' | 'manager' | 'producer', Service>>;
};
const { redis, worker, flower, manager, producer, 'worker-slow': slow } = compose.services;

/** The images have the command on their PATH. */
const bin = tempFolder();
symlinkSync(join(root, 'dist', 'cli', 'main.js'), join(bin, 'celeriac'));
process.env['PATH'] = `${bin}:${process.env['PATH'] ?? ''}`;

function words(command: Service['command']): string[] {
  if (typeof command !== 'string') return [...(command ?? [])];
  // Splitting at spaces matches Compose only if the command has no quotes, escapes or variables.
  expect(command).not.toMatch(/["'\\$]/);
  return command.split(' ');
}

describe('docker-compose.yml and the Dockerfiles', () => {
  test.each(Object.entries(compose.services))('the log size of the service %s is limited', (_name, { logging }) => {
    expect(logging?.options['max-size']).toMatch(/^\d+m$/);
  });

  test('the user must set every password, and ports are published only on loopback', () => {
    expect(() => interpolate(read('docker-compose.yml'), {})).toThrow(/set REDIS_PASSWORD/);
    const halfway = { REDIS_PASSWORD: password };
    expect(() => interpolate(read('docker-compose.yml'), halfway)).toThrow(/set FLOWER_BASIC_AUTH/);
    const further = { ...halfway, FLOWER_BASIC_AUTH: login };
    expect(() => interpolate(read('docker-compose.yml'), further)).toThrow(/set MANAGER_API_KEY/);
    for (const port of Object.values(compose.services).flatMap((service) => service.ports ?? []))
      expect(port).toMatch(/^127\.0\.0\.1:/);
  });

  test('.env.example has every variable, with its default and without a secret', () => {
    const used = [...read('docker-compose.yml').matchAll(/\$\{(\w+):([?-])([^}]*)\}/gu)].map(([, name, kind, rest]) =>
      kind === '-' ? `# ${name}=${rest}` : `${name}=`,
    );
    expect(new Set(read('.env.example').match(/^(?:# )?[A-Z_]+=.*$/gmu))).toEqual(new Set(used));
  });

  test('every Dockerfile exists, and copies only paths that exist and are not ignored', () => {
    const files = [worker, flower, producer].map(({ build }) =>
      typeof build === 'string' ? 'Dockerfile' : (build?.dockerfile ?? fail('a service without an image')),
    );
    expect([...new Set(files)]).toEqual(['Dockerfile', 'flower.Dockerfile']);
    const ignored = new Set(read('.dockerignore').split('\n'));
    for (const file of new Set(files)) {
      const copied = [...read(file).matchAll(/^COPY (?!--from)(.+) \S+$/gm)].flatMap(
        ([, from]) => from?.split(' ') ?? [],
      );
      expect(copied).not.toHaveLength(0);
      for (const path of copied) {
        expect([path, existsSync(join(root, path))]).toEqual([path, true]);
        expect(ignored).not.toContain(path.split('/')[0]);
      }
    }
  });

  test('Flower and the producer have the pinned versions the tests run with', () => {
    expect(read('flower.Dockerfile')).toContain('-r scripts/python/requirements.txt');
    expect(read('scripts/python/requirements.txt')).toMatch(/^flower==\d/m);
    const [python, script] = words(producer.command);
    expect([python, existsSync(join(root, script ?? ''))]).toEqual(['python', true]);
  });

  test('the two worker services differ only in their commands, and consume different queues', () => {
    const { command: first, ...same } = worker;
    const { command: second, ...other } = slow;
    expect(other).toEqual(same);
    const queues = [first, second].map((command) => /-Q (\S+)/u.exec(String(command))?.[1]?.split(','));
    expect(queues).toEqual([['celery'], ['slow', 'reports']]);
  });

  test("TERM becomes a cold stop, with time for a job's running items, before the KILL", () => {
    expect(worker.environment?.['REMAP_SIGTERM']).toBe('SIGQUIT');
    const seconds = resolveConfig({ env: worker.environment }).workerSoftShutdownTimeout;
    expect(worker).toMatchObject({ stop_grace_period: `${seconds + 5}s` });
  });

  test('the images do not run as root, and long-running services have health checks', () => {
    for (const file of ['Dockerfile', 'flower.Dockerfile']) {
      expect(read(file)).toMatch(/^USER [1-9]\d*:[1-9]\d*$/m);
      expect(read(file)).toMatch(/^HEALTHCHECK /m);
    }
    for (const service of [redis, worker, slow, flower]) {
      const { test = [] } = service.healthcheck ?? {};
      expect(['CMD', 'CMD-SHELL']).toContain(test[0]);
      expect(test.slice(1).every((word) => typeof word === 'string')).toBe(true);
    }
  });

  test('the environment variables are valid celeriac settings', () => {
    const config = resolveConfig({ env: worker.environment });
    expect(config.warnings).toEqual([]);
    expect(config.brokerUrl).toBe(`redis://:${password}@redis:6379/0`);
    expect(config.resultBackend).toBe(`redis://:${password}@redis:6379/1`);
    expect(flower.environment).toEqual({ ...producer.environment, FLOWER_BASIC_AUTH: login });
  });
});

describe('the Compose services, run without Docker', () => {
  let server: TestServer;
  let admin: RedisPort;
  let child: ChildProcess;
  let exited: Promise<unknown[]>;
  let output = '';
  let probePort: number;
  const localUrls = (): Record<string, string> => ({
    CELERY_BROKER_URL: local(worker.environment?.['CELERY_BROKER_URL']),
    CELERY_RESULT_BACKEND: local(worker.environment?.['CELERY_RESULT_BACKEND']),
  });
  const local = (url: string | undefined): string => (url ?? '').replace('@redis:6379', `@127.0.0.1:${server.port}`);

  beforeAll(async () => {
    const [program, ...args] = words(redis.command);
    expect(program).toBe('redis-server');
    server = await startServer(args);
    admin = testPort(local(worker.environment?.['CELERY_BROKER_URL']));
    const [command = '', ...rest] = words(worker.command);
    probePort = await freePort();
    const own = Object.entries(worker.environment ?? {}).map(([name, value]) => [
      name,
      value === '8080' ? String(probePort) : value,
    ]);
    const env = { ...process.env, ...(Object.fromEntries(own) as Record<string, string>), ...localUrls() };
    // Use a separate process group, so that cleanup can kill all its processes after a failed test.
    child = spawn(command, rest, { cwd: root, env, stdio: ['ignore', 'pipe', 'pipe'], detached: true });
    onCleanup(() => {
      try {
        process.kill(-(child.pid as number), 'SIGKILL');
      } catch {
        // The process group has already exited.
      }
    });
    exited = once(child, 'exit');
    for (const stream of [child.stdout, child.stderr])
      stream?.on('data', (chunk: Buffer) => (output += chunk.toString()));
    await until('the worker is ready', () => {
      if (child.exitCode !== null) throw new Error(`it ended with ${child.exitCode}:\n${output}`);
      return / ready\./.test(output);
    });
  });

  test('Redis requires the password, persists its data, and does not evict keys', async () => {
    const stranger = testPort(`${server.url}/0`);
    await expect(stranger.command('PING')).rejects.toThrow(/NOAUTH|password/i);
    stranger.destroy();
    expect(await admin.command('CONFIG', 'GET', 'maxmemory-policy')).toEqual(['maxmemory-policy', 'noeviction']);
    expect(await admin.command('CONFIG', 'GET', 'appendonly')).toEqual(['appendonly', 'yes']);
  });

  /** Runs a service's health check, with the container's ports replaced by local ones. */
  async function isHealthy(
    service: Service,
    ports: Readonly<Record<string, number>>,
    env: NodeJS.ProcessEnv = {},
  ): Promise<boolean> {
    const [kind, ...given] = service.healthcheck?.test ?? [];
    const here = given.map((word) =>
      Object.entries(ports).reduce((text, [theirs, ours]) => text.replaceAll(`:${theirs}/`, `:${ours}/`), word),
    );
    const [program = '', ...args] = kind === 'CMD-SHELL' ? ['sh', '-c', ...here] : here;
    const path = `${dirname(findPython() ?? '/')}:${process.env['PATH'] ?? ''}`;
    const check = spawn(program, args, { env: { ...process.env, PATH: path, ...env }, stdio: 'ignore' });
    const [code] = (await once(check, 'exit')) as [number | null];
    return code === 0;
  }

  // Some installations of Redis do not include redis-cli.
  const hasClient = spawnSync('redis-cli', ['--version']).status === 0;
  (hasClient ? test : test.skip)("Redis' health check passes, and fails with the wrong password", async () => {
    const check = (redis.healthcheck?.test[1] ?? '').replace('redis-cli', `redis-cli -p ${server.port}`);
    const shell = { ...redis, healthcheck: { test: ['CMD-SHELL', check] } };
    expect(await isHealthy(shell, {}, { ...redis.environment })).toBe(true);
    expect(await isHealthy(shell, {}, { REDISCLI_AUTH: 'wrong' })).toBe(false);
  });

  test("the worker's health check passes, and fails if nothing listens on the port", async () => {
    expect(await isHealthy(worker, { 8080: probePort })).toBe(true);
    expect(await isHealthy(worker, { 8080: 1 })).toBe(false);
    const { status } = await fetch(`http://127.0.0.1:${probePort}/metrics`);
    expect(status).toBe(200);
  });

  const withFlower = findPython() === undefined ? test.skip : test;
  withFlower(
    'Flower requires a login, shows the worker, and its health check passes without one',
    async () => {
      const port = await freePort();
      const [program = '', ...args] = words(flower.command).map((word) => word.replace('5555', String(port)));
      const env = { ...process.env, ...flower.environment, ...localUrls() };
      const running = await launch(join(dirname(findPython() as string), program), args, env, null);
      await until('Flower is healthy', () => isHealthy(flower, { 5555: port }), 120_000);
      const address = `http://127.0.0.1:${port}/api/workers`;
      expect((await fetch(address)).status).toBe(401);
      const authorization = `Basic ${Buffer.from(login).toString('base64')}`;
      await until('the worker is known', async () => {
        const response = await fetch(`${address}?refresh=1`, { headers: { authorization } });
        return response.ok && Object.keys((await response.json()) as object).some((name) => name.startsWith('celery@'));
      });
      expect(await running.stop()).toBe(0);
    },
    300_000,
  );

  test('the worker runs a task and returns its result', async () => {
    const app = autoClose(
      new Celeriac('compose', {
        brokerUrl: local(worker.environment?.['CELERY_BROKER_URL']),
        resultBackend: local(worker.environment?.['CELERY_RESULT_BACKEND']),
      }),
    );
    expect(await (await app.sendTask('tasks.add', { args: [2, 2] })).get({ timeout: 60 })).toBe(4);
  });

  withFlower(
    'the Python producer gets its results',
    async () => {
      const [program = '', ...args] = words(producer.command);
      const env = { ...process.env, ...producer.environment, ...localUrls() };
      const running = await launch(join(dirname(findPython() as string), program), args, env, null);
      await until('it has ended', () => running.child.exitCode !== null, 120_000);
      expect([running.child.exitCode, running.output()]).toEqual([0, expect.stringContaining('add.delay(2, 2).get()')]);
    },
    300_000,
  );

  test('the manager requires its API key, and its health check passes', async () => {
    const port = await freePort();
    const [program = '', ...args] = words(manager.command).map((word) => word.replace('8000', String(port)));
    const env = { ...process.env, ...manager.environment, ...localUrls() };
    const running = await launch(program, args, env, null);
    await until('it is healthy', () => isHealthy(manager, { 8000: port }));
    const jobs = `http://127.0.0.1:${port}/api/v1/jobs`;
    expect((await fetch(jobs)).status).toBe(401);
    expect((await fetch(jobs, { headers: { 'x-api-key': given.MANAGER_API_KEY } })).status).toBe(200);
    expect(await running.stop()).toBe(0);
  });

  test('the second worker serves its own queues', async () => {
    const [program = '', ...args] = words(slow.command);
    const port = await freePort();
    const own = { CELERIAC_HEALTH_PORT: String(port), CELERIAC_METRICS_PORT: String(port) };
    const running = await launch(
      program,
      args,
      { ...process.env, ...slow.environment, ...own, ...localUrls() },
      / ready\./u,
    );
    expect(await isHealthy(slow, { 8080: port })).toBe(true);
    const app = autoClose(new Celeriac('compose', { brokerUrl: localUrls()['CELERY_BROKER_URL'] ?? '' }));
    const queues = await app.control
      .inspect({ pattern: 'slow@*', matcher: 'glob', limit: 1, timeout: 60 })
      .activeQueues();
    expect(Object.values(queues ?? {}).flat()).toMatchObject([{ name: 'slow' }, { name: 'reports' }]);
    expect(await running.stop()).toBe(0);
  });

  test('SIGTERM, as sent by docker stop, stops an idle worker, and closes all its connections', async () => {
    child.kill('SIGTERM');
    const [code] = await exited;
    expect([code, output]).toEqual([0, expect.stringContaining('Cold shutdown')]);
    await until('its connections are gone', async () => {
      const clients = String(await admin.command('CLIENT', 'LIST'));
      return clients.trim().split('\n').length === 1;
    });
  });
});
