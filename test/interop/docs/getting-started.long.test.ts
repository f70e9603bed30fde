/**
 * The first day: celeriac is installed from a fresh clone into empty projects, in each documented way. The first test runs
 * the commands of docs/start/getting-started.md, which build the clone. The others share that build, and need that test.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { build } from 'esbuild';
import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { Celeriac } from '../../../src/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { launch, type RunningWorker } from '../../support/processes.ts';
import { freePort } from '../../support/redis.ts';
import { releaseTest } from '../../support/release-run.ts';
import { startSentrySink } from '../../support/sentry-sink.ts';
import { until } from '../../support/until.ts';

/** The projects' versions. Each differs from the one in celeriac's lock file. */
const OWN_VERSIONS = {
  '@opentelemetry/api': '1.9.0',
  '@sentry/node': '10.78.1',
  'prom-client': '14.2.0',
  zod: '4.1.12',
};
const OWN_PACKAGES = Object.entries(OWN_VERSIONS)
  .map(([name, version]) => `${name}@${version}`)
  .join(' ');
const INSTALL_MS = 900_000;
const APP = 'own-packages.mjs';
const COMMIT = 'git -c user.name=test -c user.email=test@example.invalid commit --no-gpg-sign -qm files';
/** The development tools with the most packages. The build needs none of them. */
const LARGE_TOOLS = /jest|testcontainers|dclint|dependency-cruiser|typedoc|oxlint|oxfmt|playwright|swc|bullmq/;

const root = join(import.meta.dirname, '..', '..', '..');
const folder = tempFolder();
const [origin, clone, shop] = [join(folder, 'origin'), join(folder, 'celeriac'), join(folder, 'shop')];
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string };
const tarball = join(clone, `celeriac-${version}.tgz`);
const server = useRedis();
let broker: string;

beforeAll(async () => {
  broker = server.freshDb();
  // A repository of the work tree's files, so that changes are tested before they are committed.
  const files = await shell(root, 'git ls-files -z --cached --others --exclude-standard');
  for (const file of files.split('\0'))
    if (file !== '' && existsSync(join(root, file))) cpSync(join(root, file), join(origin, file));
  await shell(origin, `git init -q && git add --all --force && ${COMMIT}`);
  await shell(folder, 'git clone -q origin celeriac');
}, INSTALL_MS);

/** A user's environment, without what npm and jest pass on. The variables override the Redis in the page's files. */
function environment(): NodeJS.ProcessEnv {
  const inherited =
    /^(npm_(?!config_(registry|cache|cafile|userconfig)$)|INIT_CWD|CELERIAC_|NODE_OPTIONS|NODE_ENV|JEST_)/;
  return {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !inherited.test(name))),
    // Leaves out the commands of this checkout's packages.
    PATH: process.env['PATH']?.replace(/[^:]*node_modules\/\.bin:/g, ''),
    npm_config_prefer_offline: 'true',
    npm_config_audit: 'false',
    // If a command is missing, npx must not fetch a package of that name.
    npm_config_yes: 'false',
    PIP_COMPILE: 'false',
    CELERY_BROKER_URL: broker,
    CELERY_RESULT_BACKEND: broker,
  };
}

async function shell(cwd: string, line: string): Promise<string> {
  const options = { cwd, env: environment(), maxBuffer: 1 << 25 };
  return (await promisify(execFile)('bash', ['-ec', line], options)).stdout.trim();
}

/** Starts a long-running command, and waits until its output matches `ready`. */
function start(cwd: string, line: string, env: NodeJS.ProcessEnv = {}, ready = / ready\./): Promise<RunningWorker> {
  return launch('bash', ['-ec', `cd "$0"; exec ${line}`, cwd], { ...environment(), ...env }, ready);
}

async function newProject(name: string, install: string): Promise<string> {
  const project = join(folder, name);
  mkdirSync(project);
  writeFileSync(join(project, 'package.json'), JSON.stringify({ name, type: 'module' }));
  cpSync(join(root, 'test', 'fixtures', 'apps', APP), join(project, APP));
  await shell(project, install);
  return project;
}

/** Runs a worker from outside the project, and checks that it uses the project's packages. */
async function expectOwnPackages(
  project: string,
  { command = join(project, 'node_modules', '.bin', 'celeriac'), app = APP, pool = 'async' } = {},
): Promise<void> {
  const [sink, port, url] = [await startSentrySink(), await freePort(), server.freshDb()];
  const client = autoClose(new Celeriac('client', { brokerUrl: url }));
  writeFileSync(join(project, 'results.db'), '');
  const worker = await start(
    folder,
    `${command} -A ${join(project, app)} worker -l info -P ${pool} -c 1 --metrics-port ${port}`,
    { SINK_DSN: sink.dsn, CELERY_BROKER_URL: url, CELERY_RESULT_BACKEND: `db+sqlite:///${project}/results.db` },
  );
  const users = ['ann', 'bob', 'cy'];
  for (const user of users) await client.sendTask('pay', { kwargs: { user, price: '9.90' } });
  await until('all tasks have failed', () => worker.output().match(/raised unexpected/g)?.length === users.length);
  expect(await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()).toContain('\nshop_starts_total 1\n');
  const code = await worker.stop();
  expect(code ?? `${worker.child.signalCode} after:\n${worker.output()}`).toBe(0);

  const errors = sink.errors.map(({ user, exception }) => `${user?.id}: ${exception.values[0]?.value}`);
  expect(errors.sort()).toEqual(users.map((user) => `${user}: 9.90 declined`));
  expect(worker.output()).not.toMatch(/found no/);
}

test(
  'on a fresh clone, each line of "Getting started" does what the page says',
  async () => {
    const page = readFileSync(join(root, 'docs', 'start', 'getting-started.md'), 'utf8');
    let cwd = folder;
    let worker: RunningWorker | undefined;
    const answers = new Map<string, string>();
    for (const [, language, code = ''] of page.matchAll(/^```(\w+)\n([^]*?)^```/gm)) {
      const [, file] = /^(?:#|\/\/) (\S+\.(?:py|ts))\n/.exec(code) ?? [];
      if (file !== undefined) writeFileSync(join(cwd, file), code);
      else if (language === 'ts') expect(readFileSync(join(cwd, 'tasks.ts'), 'utf8')).toContain(code);
      if (language !== 'sh') continue;
      for (const line of code.trim().split('\n')) {
        if (line.startsWith('cd ')) cwd = resolve(cwd, line.slice(3));
        else if (line === 'npm run worker') worker = await start(cwd, line);
        else answers.set(line, await shell(cwd, line));
      }
    }
    expect(answers.get('npm test')).toMatch(/pass 3/);
    expect(answers.get('node caller.ts')).toBe('4');
    expect(answers.get('venv/bin/python caller.py')).toBe('4');
    expect(answers.get("npx celeriac call tasks.add -a '[2, 2]' --wait")).toBe('4');
    // npm passes TERM on, and the script begins with `exec`.
    expect(await worker?.stop()).toBe(0);
  },
  INSTALL_MS,
);

test(
  "when installed from a folder, celeriac uses the project's own packages in each pool and in a bundled app",
  async () => {
    const locked = readFileSync(join(clone, 'package-lock.json'), 'utf8');
    const { packages } = JSON.parse(locked) as { packages: Record<string, { version: string }> };
    for (const [name, own] of Object.entries(OWN_VERSIONS))
      expect(packages[`node_modules/${name}`]?.version).not.toBe(own);

    await shell(shop, `npm install --save-exact ${OWN_PACKAGES}`);
    cpSync(join(root, 'test', 'fixtures', 'apps', APP), join(shop, APP));
    for (const pool of ['prefork', 'threads']) await expectOwnPackages(shop, { pool });
    const options = { bundle: true, platform: 'node', format: 'esm', packages: 'external' } as const;
    await build({ ...options, entryPoints: [join(shop, APP)], outfile: join(shop, 'dist', APP) });
    await expectOwnPackages(shop, { app: join('dist', APP) });
  },
  INSTALL_MS,
);

releaseTest(
  'in the clone, npm run worker builds only if the build is missing, and TERM reaches the worker',
  async () => {
    const line = 'npm run worker -- -A examples/quickstart/tasks.mjs -l info';
    rmSync(join(clone, 'dist'), { recursive: true });
    for (const isBuilt of [false, true]) {
      const worker = await start(clone, line);
      expect(await worker.stop()).toBe(0);
      expect(worker.output()).toContain('Warm shutdown');
      expect(/\[(build|npm)\]/.test(worker.output())).toBe(!isBuilt);
    }
    for (const name of ['beat', 'manager'])
      expect(await shell(clone, `npm run ${name} -- --help`)).toContain(`Usage: celeriac ${name}`);
  },
  INSTALL_MS,
);

releaseTest(
  "when installed from a tarball, celeriac uses the project's own packages, also in a bundled sender",
  async () => {
    await shell(clone, 'npm pack');
    const project = await newProject('from-tarball', `npm install ${tarball} ${OWN_PACKAGES}`);
    await expectOwnPackages(project);

    const contents = `import * as Sentry from '@sentry/node';
      import { Celeriac } from 'celeriac';
      import { celeryIntegration } from 'celeriac/sentry';
      Sentry.init({ dsn: process.argv[2], integrations: [celeryIntegration()] });
      const app = new Celeriac('sender');
      app.sendTask('pay', { queue: 'bundled' }).then(() => app.close());`;
    // No node_modules is above this file.
    const outfile = join(folder, 'sender.cjs');
    await build({ stdin: { contents, resolveDir: project }, outfile, bundle: true, platform: 'node' });
    const sink = await startSentrySink();
    await shell(folder, `node sender.cjs ${sink.dsn}`);
    expect(await testPort(broker).command('LINDEX', 'bundled', 0)).toContain('sentry-trace');
  },
  INSTALL_MS,
);

releaseTest(
  "when installed with pnpm, celeriac uses the project's own packages",
  async () => {
    const pnpm = join(await newProject('tools', 'npm install pnpm@10.34.9'), 'node_modules', '.bin', 'pnpm');
    const add = `${pnpm} add --store-dir ${join(folder, 'store')} ${tarball} ${OWN_PACKAGES}`;
    await expectOwnPackages(await newProject('with-pnpm', add));
  },
  INSTALL_MS,
);

releaseTest(
  "when installed from git, celeriac builds itself and uses the project's own packages",
  async () => {
    // The first test has installed every tool and checked every type, so this repository spares npm most of both.
    const repository = join(folder, 'repository');
    await shell(folder, 'git clone -q origin repository');
    const manifest = JSON.parse(readFileSync(join(repository, 'package.json'), 'utf8')) as { devDependencies: object };
    const needed = Object.entries(manifest.devDependencies).filter(([name]) => !LARGE_TOOLS.test(name));
    writeFileSync(
      join(repository, 'package.json'),
      JSON.stringify({ ...manifest, devDependencies: Object.fromEntries(needed) }),
    );
    cpSync(join(clone, '.cache', 'declarations'), join(repository, '.cache', 'declarations'), { recursive: true });
    await shell(repository, `npm install --package-lock-only --ignore-scripts && git add --all --force && ${COMMIT}`);

    const project = await newProject('from-git', `npm install git+file://${repository} ${OWN_PACKAGES}`);
    expect(existsSync(join(project, 'node_modules', 'typescript'))).toBe(false);
    await expectOwnPackages(project);
  },
  INSTALL_MS,
);

releaseTest(
  "a production install never builds, and the container image's layout uses the project's own packages",
  async () => {
    const production = join(folder, 'production');
    await shell(folder, 'git clone -q origin production');
    await expect(shell(production, 'NODE_ENV=production npm run worker')).rejects.toThrow('run `npm run build` first');
    expect(existsSync(join(production, 'node_modules'))).toBe(false);
    await shell(production, 'npm ci --omit=dev');
    await expect(shell(production, 'npm run worker')).rejects.toThrow('run `npm run build` first');
    expect(existsSync(join(production, 'dist'))).toBe(false);
    // A build from elsewhere runs as it is, with the build scripts or without.
    await shell(production, `tar -xf ${tarball} && cp -r package/dist .`);
    expect(await shell(production, 'npm run worker -- --help')).toContain('Usage: celeriac worker');
    expect(await shell(join(production, 'package'), 'npm run worker -- --help')).toContain('Usage: celeriac worker');

    // The steps of celeriac's Dockerfile and of the one that `init` writes. The link to ../celeriac leads nowhere there.
    const [image, app] = [join(folder, 'image'), join(folder, 'image', 'app')];
    mkdirSync(app, { recursive: true });
    renameSync(join(production, 'node_modules'), join(image, 'node_modules'));
    renameSync(join(production, 'package'), join(image, 'node_modules', 'celeriac'));
    await shell(app, `cp ${shop}/package*.json . && NODE_ENV=production npm ci && cp ${join(shop, APP)} .`);
    await expectOwnPackages(app, { command: join(image, 'node_modules', 'celeriac', 'dist', 'cli', 'main.js') });
  },
  INSTALL_MS,
);
