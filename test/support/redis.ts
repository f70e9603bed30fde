/**
 * Provides a real Redis for tests: the server at CELERIAC_TEST_REDIS_URL, or else a new one for each test file. Servers
 * started here run until `stop()` is called or the fixture closes them (see fixture.ts).
 */

import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onCleanup, tempFolder } from './cleanup.ts';

export interface TestRedis {
  /** The URL of database 0. */
  readonly url: string;
  readonly port: number;
  /** Returns the URL of an empty database that no other test in this file uses. */
  freshDb(): string;
  stop(): Promise<void>;
}

export interface TestServer {
  readonly port: number;
  readonly url: string;
  /** The server's own directory, for sockets and certificates; removed by stop(). */
  readonly directory: string;
  readonly pid: number;
  /** Sends SIGKILL to simulate a crash. */
  kill(): Promise<void>;
  stop(): Promise<void>;
}

const DATABASES = 256;

export async function testRedis(): Promise<TestRedis> {
  const given = process.env.CELERIAC_TEST_REDIS_URL;
  if (given) return sharedRedis(given);
  const server = await startServer(['--databases', String(DATABASES)]);
  let next = 1;
  return {
    url: `${server.url}/0`,
    port: server.port,
    freshDb: () => {
      if (next >= DATABASES) throw new Error('no database left on the test server');
      return `${server.url}/${next++}`;
    },
    stop: () => server.stop(),
  };
}

/**
 * Uses an existing server. Each Jest worker gets 5 of its 16 databases and flushes them first. The ranges repeat after
 * three workers.
 */
async function sharedRedis(given: string): Promise<TestRedis> {
  const url = new URL(given);
  const port = Number(url.port || 6379);
  const base = given.replace(/\/\d*$/, '');
  const worker = (Number(process.env.JEST_WORKER_ID ?? 1) - 1) % 3;
  const numbers = [1, 2, 3, 4, 5].map((offset) => worker * 5 + offset);
  for (const number of numbers) {
    await ask(port, url.hostname, [
      ...(url.password
        ? [['AUTH', ...(url.username ? [decodeURIComponent(url.username)] : []), decodeURIComponent(url.password)]]
        : []),
      ['SELECT', String(number)],
      ['FLUSHDB'],
    ]);
  }
  let next = 0;
  return {
    url: given,
    port,
    freshDb: () => {
      const number = numbers[next++];
      if (number === undefined) throw new Error('no database left on the shared test server');
      return `${base}/${number}`;
    },
    stop: () => Promise.resolve(),
  };
}

/** Starts redis-server or valkey-server. `options.first` precedes all other arguments, as a configuration file must. */
export async function startServer(
  extraArgs: readonly string[] = [],
  options: { port?: number; first?: readonly string[] } = {},
): Promise<TestServer> {
  const directory = await mkdtemp(join(tmpdir(), 'celeriac-redis-'));
  const port = options.port ?? (await freePort());
  const args = [
    ...(options.first ?? []),
    '--port',
    String(port),
    '--bind',
    '127.0.0.1',
    '--save',
    '',
    '--appendonly',
    'no',
    '--dir',
    directory,
    ...extraArgs,
  ];
  const child = await spawnServer(args);
  const onExit = (): void => {
    child.kill('SIGKILL');
    rmSync(directory, { recursive: true, force: true });
  };
  process.once('exit', onExit);
  const end = async (signal: NodeJS.Signals): Promise<void> => {
    process.off('exit', onExit);
    if (child.exitCode !== null || child.signalCode !== null) return;
    const exited = once(child, 'exit');
    child.kill(signal);
    await exited;
  };
  const server: TestServer = {
    port,
    url: `redis://127.0.0.1:${port}`,
    directory,
    pid: child.pid as number,
    kill: () => end('SIGKILL'),
    stop: async () => {
      await end('SIGTERM');
      await rm(directory, { recursive: true, force: true });
    },
  };
  // SIGKILL also ends a server that is suspended or busy with a script.
  onCleanup(() => server.kill().then(() => server.stop()), { isLast: true });
  try {
    await untilListening(child, port);
  } catch (error) {
    await server.stop();
    throw error;
  }
  return server;
}

/** Starts a Sentinel, which requires a writable configuration file. `settings` are the lines of that file. */
export async function startSentinel(settings: readonly string[]): Promise<TestServer> {
  const path = join(tempFolder(), 'sentinel.conf');
  await writeFile(path, [...settings, ''].join('\n'));
  return startServer([], { first: [path, '--sentinel'] });
}

/**
 * Each Jest worker has its own range of ports. The ranges lie below the system's ephemeral ports, so no unrelated
 * socket is assigned one, and a test can leave a port unused for a while or restart a server on it. Cluster bus ports,
 * which are 10,000 higher, also stay below the ephemeral ports.
 */
const PORTS_EACH = 1000;
const firstPort = 11_000 + (Number(process.env.JEST_WORKER_ID ?? 1) % 11) * PORTS_EACH;
let nextPort = Math.floor(Math.random() * PORTS_EACH);

export async function freePort(): Promise<number> {
  for (let tries = 0; tries < PORTS_EACH; tries += 1) {
    const port = firstPort + (nextPort++ % PORTS_EACH);
    const server = createServer();
    server.listen(port, '127.0.0.1');
    const isFree = await once(server, 'listening').then(
      () => true,
      () => false,
    );
    if (!isFree) continue;
    server.close();
    await once(server, 'close');
    return port;
  }
  throw new Error('no port');
}

async function spawnServer(args: readonly string[]): Promise<ChildProcess> {
  for (const binary of ['redis-server', 'valkey-server']) {
    const child = spawn(binary, args, { stdio: ['ignore', 'ignore', 'inherit'] });
    const failure = await Promise.race([
      once(child, 'spawn').then(() => null),
      once(child, 'error').then(([error]) => error as NodeJS.ErrnoException),
    ]).catch((error: unknown) => error as NodeJS.ErrnoException);
    if (!failure) return child;
    if (failure.code !== 'ENOENT') throw failure;
  }
  throw new Error('no redis-server or valkey-server on the PATH; install one or set CELERIAC_TEST_REDIS_URL');
}

async function untilListening(child: ChildProcess, port: number): Promise<void> {
  for (let waited = 0; waited < 60_000; waited += 20) {
    if (child.exitCode !== null) throw new Error(`the test server ended with code ${child.exitCode}`);
    const socket = connect(port, '127.0.0.1');
    const up = await Promise.race([
      once(socket, 'connect').then(() => true),
      once(socket, 'error').then(() => false),
    ]).catch(() => false);
    socket.destroy();
    if (up) return;
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  throw new Error('the test server did not start');
}

/**
 * Sends commands over a raw socket and returns the raw replies. Needs no Redis client, and also works while the server
 * is loading its data.
 */
export async function ask(port: number, host: string, commands: readonly (readonly string[])[]): Promise<string[]> {
  const socket = connect(port, host);
  await once(socket, 'connect');
  const answers: string[] = [];
  for (const words of commands) {
    socket.write(`*${words.length}\r\n${words.map((word) => `$${Buffer.byteLength(word)}\r\n${word}\r\n`).join('')}`);
    const [answer] = (await once(socket, 'data')) as [Buffer];
    if (answer.toString().startsWith('-'))
      throw new Error(`the test server refused ${words[0] ?? ''}: ${answer.toString()}`);
    answers.push(answer.toString());
  }
  socket.destroy();
  return answers;
}
