/** Sends tasks from the project of `celeriac init`, with the code of docs/write/web-apps.md. */
import { beforeAll, expect, test } from '@jest/globals';
import { build } from 'esbuild';
import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { launch } from '../../support/processes.ts';
import { freePort } from '../../support/redis.ts';
import { keptLog, script } from '../../support/scripts.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const project = tempFolder();
const modules = join(project, 'node_modules');
const server = useRedis();
/** Has no Redis URL, so the programs reach the test's server only if they find settings.yaml. */
const env = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(?:CELER|REDIS|NODE_|JEST_)/u.test(name))),
  NEXT_TELEMETRY_DISABLED: '1',
};

async function node(...args: string[]): Promise<string> {
  try {
    return (await promisify(execFile)(process.execPath, args, { cwd: project, env })).stdout.trim();
  } catch (cause) {
    throw new Error(`${args.join(' ')} failed:\n${(cause as { stdout: string }).stdout}`, { cause });
  }
}

function write(name: string, text: string): void {
  mkdirSync(dirname(join(project, name)), { recursive: true });
  writeFileSync(join(project, name), text);
}

/** Copies the package and its dependencies, because Next.js follows no link out of the project. */
function installCeleriac(): void {
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')) as {
    packages: Record<string, { dev?: true; devOptional?: true }>;
  };
  const needed = Object.entries(packages).filter(([path, { dev, devOptional }]) => path !== '' && !dev && !devOptional);
  for (const path of ['package.json', 'dist', ...needed.map(([each]) => each)])
    if (existsSync(join(root, path))) cpSync(join(root, path), join(modules, 'celeriac', path), { recursive: true });
  for (const name of ['typescript', '@types/node'])
    symlinkSync(join(root, 'node_modules', name), join(modules, name), 'dir');
}

beforeAll(async () => {
  cpSync(join(root, 'test', 'fixtures', 'web-app'), project, { recursive: true });
  await (await script('bootstrap/node-modules')).ensureNodeModules({ log: keptLog(), folder: project });
  installCeleriac();
  // What `npm init -y` and `npm install next typescript` write.
  const manifest = {
    name: 'shop',
    type: 'commonjs',
    scripts: { test: 'echo "Error: no test specified" && exit 1' },
    dependencies: { next: '*', typescript: '*' },
  };
  write('package.json', JSON.stringify(manifest));
  const main = join(modules, 'celeriac', 'dist', 'cli', 'main.js');
  await node(main, 'init');

  const settings = readFileSync(join(project, 'settings.yaml'), 'utf8');
  write('settings.yaml', settings.replace(/redis:\/\/\S+/gu, server.freshDb()));
  const page = readFileSync(join(root, 'docs', 'write', 'web-apps.md'), 'utf8');
  for (const [, name = '', code = ''] of page.matchAll(/^```\w+\n\/\/ (\S+)\n([^]*?)^```/gmu)) write(name, code);
  autoClose(await launch(process.execPath, [main, '--workdir', project, 'worker', '-l', 'info'], env, / ready\./u));
}, 900_000);

test("after npm init -y, the manual's first call works, also as a minified ES bundle", async () => {
  const [, code = ''] =
    /^```ts\n([^]*?)^```/mu.exec(readFileSync(join(root, 'docs', 'write', 'calling.md'), 'utf8')) ?? [];
  write('send.ts', code.replace('timeout: 10', 'timeout: 120'));
  expect(await node('send.ts')).toBe('4');

  // No node_modules is above this folder.
  const deployed = tempFolder();
  const options = { bundle: true, minify: true, platform: 'node', format: 'esm', logLevel: 'silent' } as const;
  await build({ ...options, entryPoints: [join(project, 'send.ts')], outfile: join(deployed, 'send.mjs') });
  await expect(node(join(deployed, 'send.mjs'))).rejects.toHaveProperty(
    'cause.stderr',
    expect.stringContaining('copy it beside the bundle'),
  );
  cpSync(join(project, 'settings.yaml'), join(deployed, 'settings.yaml'));
  expect(await node(join(deployed, 'send.mjs'))).toBe('4');
});

test('the routes for Fastify and Hono send their task', async () => {
  write(
    'check.mjs',
    `import { server as fastify } from './fastify.ts';
    import hono from './hono.ts';
    import { app } from './tasks.ts';
    const sent = [
      (await fastify.inject({ method: 'POST', url: '/greetings/Ada' })).json(),
      await (await hono.request('/greetings/Bob', { method: 'POST' })).json(),
    ];
    console.log((await Promise.all(sent.map(({ id }) => app.asyncResult(id).get({ timeout: 120 })))).join(' '));
    await fastify.close();`,
  );
  expect(await node('check.mjs')).toBe('Hello, Ada! Hello, Bob!');
});

test("a route in Next.js' standalone output sends a task, and its errors keep their names", async () => {
  write('next.config.mjs', "export default { output: 'standalone' };");
  write(
    'app/check/route.ts',
    `import { importShop } from '../../imports.ts';
    import { app } from '../../tasks.ts';
    export async function POST(request: Request) {
      const result = await app.asyncResult(await request.text()).get({ timeout: 120 });
      const late = await (await importShop.applyAsync({ args: ['s1'], queue: 'unserved' }))
        .get({ timeout: 0.1 })
        .catch((error) => error.name);
      try {
        app.task('unnamed', { unique: { by: 'shopId' } }, (shopId: string) => shopId);
      } catch (error) {
        return Response.json([result, late, String(error)]);
      }
    }`,
  );
  // This also checks the types of all files in the project.
  await node(join(modules, 'next', 'dist', 'bin', 'next'), 'build');

  const deployed = join(tempFolder(), 'standalone');
  renameSync(join(project, '.next', 'standalone'), deployed);
  expect(existsSync(join(deployed, 'settings.yaml'))).toBe(true);
  const port = String(await freePort());
  await launch(
    process.execPath,
    [join(deployed, 'server.js')],
    { ...env, HOSTNAME: '127.0.0.1', PORT: port },
    /Ready/u,
  );
  const post = (path: string, body: string) => fetch(`http://127.0.0.1:${port}${path}`, { method: 'POST', body });
  const sent = await post('/greetings', '{"name": "Ada"}');
  expect(sent.status).toBe(202);
  const { id } = (await sent.json()) as { id: string };
  expect(await (await post('/check', id)).json()).toEqual([
    'Hello, Ada!',
    'TimeoutError',
    expect.stringMatching(/^ConfigError: .*if the code was minified, name them with the option params/u),
  ]);
}, 900_000);
