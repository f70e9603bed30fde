/*
 * Starts a temporary PostgreSQL or MariaDB on loopback, for the tests and the benchmark of database result backends.
 * Uses an installed PostgreSQL if there is one, and otherwise fetches packages from Debian or conda-forge into the
 * project's cache. Durability settings keep their defaults.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isRoot } from './apt.mjs';
import { programFromConda } from './conda.mjs';
import { programFromDebian } from './debian.mjs';
import { withLock } from './lock.mjs';
import { inCache } from './paths.mjs';

/**
 * @typedef {{ binary: string, libraryPath?: string }} Program
 * @typedef {{
 *   find: (log: import('./log.mjs').Log) => Promise<Program>,
 *   initialize: (binary: string, folder: string) => [string, string[]],
 *   args: (binary: string, folder: string, port: number) => string[],
 *   tlsArgs: (certFile: string, keyFile: string) => string[],
 *   url: (port: number, database?: string) => string,
 *   ask: (url: string, statement: string) => Promise<void>,
 *   crashSignal: NodeJS.Signals,
 * }} Engine
 */

/** Contains characters that must be escaped in a URL. */
const PASSWORD = 'p@ss/w:rd';
const LOGIN = `celery:${encodeURIComponent(PASSWORD)}`;
const NOBODY = 65_534;
const START_MS = 120_000;

/** @type {Engine} */
const POSTGRESQL = {
  async find(log) {
    const versions = existsSync('/usr/lib/postgresql') ? readdirSync('/usr/lib/postgresql') : [];
    const installed = versions.map((version) => `/usr/lib/postgresql/${version}/bin/postgres`).findLast(existsSync);
    if (installed !== undefined) return { binary: installed };
    const debian = { program: 'postgres', folder: 'usr/lib/postgresql/15/bin', log };
    return programFromDebian({ ...debian, packages: ['postgresql-15'] }).catch(() =>
      programFromConda({ program: 'postgres', from: 'postgresql==17.6', log }),
    );
  },
  initialize(binary, folder) {
    writeFileSync(join(folder, 'password'), PASSWORD);
    const login = ['--username=celery', `--pwfile=${join(folder, 'password')}`, '--auth=scram-sha-256'];
    return [
      join(dirname(binary), 'initdb'),
      [...login, '--encoding=UTF8', '--no-locale', '--no-sync', join(folder, 'data')],
    ];
  },
  args: (_binary, folder, port) => ['-D', join(folder, 'data'), '-h', '127.0.0.1', '-p', String(port), '-k', folder],
  tlsArgs: (certFile, keyFile) => ['--ssl=on', `--ssl_cert_file=${certFile}`, `--ssl_key_file=${keyFile}`],
  url: (port, database = 'postgres') => `postgresql://${LOGIN}@127.0.0.1:${port}/${database}`,
  async ask(url, statement) {
    // The drivers load late, because a script that imports this file may have yet to install them.
    const { default: pg } = await import('pg');
    const client = new pg.Client(url);
    await client.connect();
    await client.query(statement).finally(() => client.end());
  },
  // SIGQUIT stops all server processes without a checkpoint. SIGKILL would leave those that serve connections running.
  crashSignal: 'SIGQUIT',
};

/** @param {string} binary @param {string} folder */
const mariadbPlaces = (binary, folder) => [
  '--no-defaults',
  `--basedir=${dirname(dirname(binary))}`,
  `--datadir=${join(folder, 'data')}`,
  '--skip-name-resolve',
  '--innodb-log-file-size=16M',
];

/** @type {Engine} */
const MARIADB = {
  find: (log) =>
    programFromDebian({
      program: 'mariadbd',
      folder: 'usr/sbin',
      packages: ['mariadb-server', 'mariadb-server-core', 'mariadb-client', 'mariadb-client-core'],
      log,
    }),
  initialize(binary, folder) {
    const user = `CREATE USER IF NOT EXISTS celery IDENTIFIED BY '${PASSWORD}';\nGRANT ALL ON *.* TO celery;\n`;
    writeFileSync(join(folder, 'start.sql'), user);
    const program = join(dirname(dirname(binary)), 'bin', 'mariadb-install-db');
    return [program, [...mariadbPlaces(binary, folder), '--force', '--skip-test-db']];
  },
  args: (binary, folder, port) => [
    ...mariadbPlaces(binary, folder),
    ...['--bind-address=127.0.0.1', `--port=${port}`, `--socket=${join(folder, 'socket')}`],
    ...['--character-set-server=utf8mb4', `--init-file=${join(folder, 'start.sql')}`],
  ],
  tlsArgs: (certFile, keyFile) => [`--ssl-cert=${certFile}`, `--ssl-key=${keyFile}`],
  url: (port, database = '') => `mysql://${LOGIN}@127.0.0.1:${port}/${database}`,
  async ask(url, statement) {
    const { default: mysql } = await import('mysql2/promise');
    const connection = await mysql.createConnection(url);
    await connection.query(statement).finally(() => connection.end());
  },
  crashSignal: 'SIGKILL',
};

/**
 * @param {'postgresql' | 'mariadb'} name
 * @param {{ port: number, log: import('./log.mjs').Log }} options
 * @throws {Error} if the server cannot be fetched or does not start
 */
export async function startDatabase(name, { port, log }) {
  const engine = name === 'postgresql' ? POSTGRESQL : MARIADB;
  const { binary, libraryPath } = await withLock(inCache(`${name}.lock`), () => engine.find(log));
  const folder = mkdtempSync(join(tmpdir(), `celeriac-${name}-`));
  // Both servers refuse to run as root.
  if (isRoot()) chownSync(folder, NOBODY, NOBODY);
  const options = {
    cwd: folder,
    env: { ...process.env, ...(libraryPath === undefined ? {} : { LD_LIBRARY_PATH: libraryPath }) },
    ...(isRoot() ? { uid: NOBODY, gid: NOBODY } : {}),
  };
  /** @type {ReturnType<typeof launch> | undefined} */
  let server;
  const abandon = () => {
    server?.child.kill(engine.crashSignal);
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  };
  process.once('exit', abandon);

  const kill = async () => {
    server?.child.kill(engine.crashSignal);
    await server?.ended;
  };
  /** @param {string} file @param {string} content */
  const secretFile = (file, content) => {
    writeFileSync(join(folder, file), content, { mode: 0o600 });
    if (isRoot()) chownSync(join(folder, file), NOBODY, NOBODY);
    return join(folder, file);
  };
  /** @param {{ cert: string, key: string }} [tls] in PEM format */
  const start = async (tls) => {
    const tlsArgs = tls ? engine.tlsArgs(secretFile('cert.pem', tls.cert), secretFile('key.pem', tls.key)) : [];
    server = launch(binary, [...engine.args(binary, folder, port), ...tlsArgs], options);
    const answers = () =>
      engine.ask(engine.url(port), 'SELECT 1').then(
        () => true,
        () => false,
      );
    for (const deadline = Date.now() + START_MS; !(await answers()); await sleep(50)) {
      if ((server.child.exitCode ?? server.child.signalCode) !== null || Date.now() > deadline)
        throw new Error(`${name} did not start:\n${server.output()}`);
    }
  };
  const stop = async () => {
    await kill();
    process.off('exit', abandon);
    abandon();
  };
  try {
    const setUp = launch(...engine.initialize(binary, folder), options);
    if ((await setUp.ended) !== 0) throw new Error(`${name} could not make its files:\n${setUp.output()}`);
    await start();
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    start,
    kill,
    stop,
    /** Creates an empty database and returns its URL. @param {string} database */
    async create(database) {
      await engine.ask(engine.url(port), `CREATE DATABASE ${database}`);
      return engine.url(port, database);
    },
  };
}

/** @param {string} program @param {string[]} args @param {import('node:child_process').SpawnOptions} options */
function launch(program, args, options) {
  const child = spawn(program, args, { ...options, stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream?.on('data', (data) => (output = (output + data).slice(-4000)));
  return { child, output: () => output, ended: once(child, 'exit').then(([code]) => code) };
}
