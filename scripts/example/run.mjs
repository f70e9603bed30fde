/*
 * Starts an example's processes in order, runs its `show` commands, and prints the URLs to open.
 */
import { createServer } from 'node:net';
import { delimiter, join, relative } from 'node:path';
import { withoutCelerySettings } from '../bootstrap/environment.mjs';
import { BootstrapError, log } from '../bootstrap/log.mjs';
import { inCache } from '../bootstrap/paths.mjs';
import { startProgram, stopProgram } from '../bootstrap/processes.mjs';
import { cleanPythonEnv } from '../bootstrap/python-interpreter.mjs';
import { freePort } from '../bootstrap/redis/redis-process.mjs';
import { commandsFolder } from './commands.mjs';
import { startMember } from './member.mjs';
import { programFolders } from './programs.mjs';

const FLOWER_PORT = 5555;

/**
 * @param {import('./declaration.mjs').Example} example
 * @param {{
 *   redis: import('../bootstrap/redis/redis.mjs').RunningRedis, celery: import('../bootstrap/python.mjs').RealCelery,
 *   once: boolean, lifetime: ReturnType<typeof import('../bootstrap/lifetime.mjs').openLifetime>,
 * }} context
 * @returns {Promise<number>} the exit code of the `show` commands
 */
export async function runExample(example, { redis, celery, once, lifetime }) {
  const [broker = 0, results = broker] = redis.databases;
  const folder = inCache('example', example.name);
  const folders = [
    commandsFolder(celery.python),
    join(example.folder, 'node_modules', '.bin'),
    ...(await programFolders(example.needs, log)),
  ];
  /** @type {NodeJS.ProcessEnv} */
  const env = {
    ...Object.fromEntries(
      Object.entries(withoutCelerySettings(cleanPythonEnv())).filter(([name]) => !name.startsWith('CELERIAC_')),
    ),
    PATH: [...folders, process.env.PATH].join(delimiter),
    PYTHONDONTWRITEBYTECODE: '1',
    PYTHONUNBUFFERED: '1',
    CELERY_BROKER_URL: redis.urlOf(broker),
    CELERY_RESULT_BACKEND: redis.urlOf(results),
    // For the console's history.
    CELERY_WORKER_SEND_TASK_EVENTS: 'true',
    CELERY_BEAT_SCHEDULE_FILENAME: join(folder, 'celerybeat-schedule'),
  };
  // The shell splits each command, and expands variables such as the addresses of other processes.
  const exports = Object.entries(example.env).map(([name, value]) => `export ${name}="${value}"; `);
  const shell = (/** @type {string} */ command) => ['-c', `${exports.join('')}exec ${command}`];

  /** @type {Array<Awaited<ReturnType<typeof startMember>>>} */
  const members = [];
  /** @type {Array<[string, string]>} */
  const places = [];
  const start = async (/** @type {string} */ name, /** @type {string} */ command) => {
    const member = await startMember(name, ['sh', ...shell(command)], { cwd: example.folder, env, logs: folder });
    lifetime.defer(member.stop);
    members.push(member);
    log.step(name, member.page ?? 'ready');
    if (member.page !== undefined) places.push([name, member.page]);
    return member.address;
  };

  for (const [name, command] of Object.entries(example.start)) {
    const variable = `${name.toUpperCase().replaceAll('-', '_')}_URL`;
    const address = process.env[`CELERIAC_${variable}`] ?? (await start(name, command));
    if (address !== undefined) env[variable] = address;
  }
  if (!once && celery.versions.flower !== undefined) {
    await start('flower', `celery flower --address=127.0.0.1 --port=${await flowerPort()}`);
  }

  const work = async () => {
    for (const command of example.show) {
      const program = startProgram('sh', shell(command), { cwd: example.folder, env, stdio: 'inherit' });
      lifetime.defer(() => stopProgram(program));
      /** @type {number} */
      const code = await new Promise((resolve) => program.once('exit', (code) => resolve(code ?? 1)));
      if (code !== 0 || lifetime.isStopping()) return code;
    }
    return 0;
  };
  const broken = Promise.race(
    members.map(async ({ name, ended }) => {
      throw new BootstrapError(`${name} ended by itself. ${await ended}`);
    }),
  );
  const code = await Promise.race([work(), broken]);
  if (once || code !== 0 || lifetime.isStopping()) return code;

  log.plain(
    [
      '',
      'All of it goes on running. Where to look:',
      ...places.map(([name, address]) => `  ${name.padEnd(10)} ${address}`),
      `  ${'logs'.padEnd(10)} ${relative(process.cwd(), folder)}`,
      'Ctrl-C ends it.',
    ].join('\n'),
  );
  return broken;
}

/** Returns Flower's default port, or a free port if that one is taken. */
function flowerPort() {
  return new Promise((resolve) => {
    const probe = createServer();
    probe.once('error', () => resolve(freePort()));
    probe.listen(FLOWER_PORT, '127.0.0.1', () => probe.close(() => resolve(FLOWER_PORT)));
  });
}
