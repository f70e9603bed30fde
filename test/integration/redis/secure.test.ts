import { beforeAll, describe, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { copyFile, mkdir, readFile, writeFile } from 'node:fs/promises';
import { connect, createServer as createTcpServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { createServer } from 'node:tls';
import { inspect, promisify } from 'node:util';
import { Celeriac } from '../../../src/index.ts';
import { openRedis } from '../../../src/redis/connection/connection.ts';
import { type RedisOptions } from '../../../src/redis/base/options.ts';
import { type RedisPort } from '../../../src/redis/base/port.ts';
import { openSubscriber } from '../../../src/redis/connection/subscriber.ts';
import { openSocket } from '../../../src/redis/dialing/socket.ts';
import { parseRedisTarget, type TargetOptions } from '../../../src/redis/address/url.ts';
import { autoClose, onCleanup, tempFolder } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { freePort, startSentinel, startServer, type TestServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const run = promisify(execFile);
const QUICK: RedisOptions = { backoff: { startMs: 10, stepMs: 20, maxMs: 100, jitter: 0 }, connectTimeoutMs: 60_000 };

function open(url: string | readonly string[], options: RedisOptions & TargetOptions = {}): RedisPort {
  const port = openRedis(parseRedisTarget(url, options), { ...QUICK, ...options });
  onCleanup(() => port.destroy());
  return port;
}

/** Checks that a built worker, with its bundled Redis client, runs a task and that its lease thread connects too. */
async function expectShippedWorker(
  url: string,
  plainUrl: string,
  settings: Record<string, unknown>,
  env = {},
): Promise<void> {
  const worker = await startWorker({ broker: url }, { settings, env });
  const app = autoClose(new Celeriac('secure', { brokerUrl: plainUrl, resultBackend: plainUrl }));
  expect(await (await app.sendTask('tasks.add', { args: [2, 3] })).get({ timeout: 60 })).toBe(5);
  expect(await worker.stop()).toBe(0);
  expect(worker.output()).not.toMatch(/lease thread|CRITICAL/);
}

describe('passwords and users', () => {
  let guarded: TestServer;
  const at = (credentials: string): string => `redis://${credentials}@127.0.0.1:${guarded.port}/1`;

  beforeAll(async () => {
    guarded = await startServer([
      '--requirepass',
      'pa:ss@/ü',
      '--user',
      'worker',
      'on',
      '>se%cret',
      '~*',
      '&*',
      '+@all',
      '-flushall',
    ]);
  });

  test('a client authenticates with a percent-encoded password', async () => {
    expect(await open(at(':pa%3Ass%40%2F%C3%BC')).command('PING')).toBe('PONG');
  });

  test('an ACL user authenticates, and a forbidden command reports the missing permission', async () => {
    const port = open(at('worker:se%25cret'));
    expect(await port.command('ACL', 'WHOAMI')).toBe('worker');
    await expect(port.command('FLUSHALL')).rejects.toThrow(/lacks a permission \(ACL\).*flushall/);
  });

  test('a missing password fails without a retry, and the error says where to put it', async () => {
    const port = open(`redis://127.0.0.1:${guarded.port}`);
    let tries = 0;
    port.on('retrying', () => tries++);
    await expect(port.connect()).rejects.toThrow(/asks for a password: put it into the URL/);
    expect(tries).toBe(0);
  });

  test('a wrong password fails the connection, and does not appear in the error', async () => {
    const port = open(at('worker:hunter2'));
    const error = await port.connect().catch((reason: unknown) => reason);
    expect(error).toMatchObject({ message: expect.stringContaining('user name or password is wrong') });
    expect(inspect(error, { depth: 10, showHidden: true })).not.toContain('hunter2');
  });

  test('a client keeps reconnecting after a password change, until its password is valid again', async () => {
    const own = await startServer(['--requirepass', 'one']);
    const port = open(`redis://:one@127.0.0.1:${own.port}`);
    const admin = open(`redis://:one@127.0.0.1:${own.port}`);
    await Promise.all([port.connect(), admin.connect()]);
    await admin.command('CONFIG', 'SET', 'requirepass', 'two');
    const refused = new Promise<Error | null>((resolve) => {
      port.on('retrying', (_delayMs, attempt, error) => attempt === 2 && resolve(error));
    });
    await admin.command('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');
    const waiting = port.command('PING');
    expect((await refused)?.message).toContain('password is wrong');
    await admin.command('CONFIG', 'SET', 'requirepass', 'one');
    expect(await waiting).toBe('PONG');
  });

  test('a database the server does not have is refused, never replaced by database 0', async () => {
    const port = open(`redis://:pa%3Ass%40%2F%C3%BC@127.0.0.1:${guarded.port}/999`);
    await expect(port.command('SET', 'k', 'v')).rejects.toThrow(/no database of that number/);
  });
});

test('a client connects over a Unix socket, and selects the database from virtual_host', async () => {
  const own = await startServer();
  const path = join(own.directory, 'redis.sock');
  const sockets = await startServer(['--unixsocket', path]);
  expect(sockets.port).toBeGreaterThan(0);
  const port = open(`redis+socket://${path}?virtual_host=2`);
  await port.command('SET', 'k', 'v');
  expect(await open(`redis://127.0.0.1:${sockets.port}/2`).command('GET', 'k')).toBe('v');
  await expect(open(`socket://${path}.none`, { retryOnConnect: false }).connect()).rejects.toThrow(/no such socket/);
});

test("clientName sets the connection's name in Redis", async () => {
  const own = await startServer();
  expect(await open(own.url, { clientName: 'celeriac-w1' }).command('CLIENT', 'GETNAME')).toBe('celeriac-w1');
});

describe('TLS', () => {
  let directory: string;
  let secure: TestServer;
  let tlsPort: number;
  const file = (name: string): string => join(directory, name);
  const url = (query: string): string => `rediss://127.0.0.1:${tlsPort}/0?${query}`;

  beforeAll(async () => {
    directory = tempFolder();
    const openssl = (...args: string[]): Promise<unknown> => run('openssl', args, { cwd: directory });
    await openssl(
      'req',
      '-x509',
      '-newkey',
      'rsa:2048',
      '-nodes',
      '-keyout',
      'ca.key',
      '-out',
      'ca.pem',
      '-days',
      '2',
      '-subj',
      '/CN=test authority',
    );
    await openssl(
      'req',
      '-newkey',
      'rsa:2048',
      '-nodes',
      '-keyout',
      'node.key',
      '-out',
      'node.csr',
      '-subj',
      '/CN=localhost',
      '-addext',
      'subjectAltName=DNS:localhost',
    );
    await openssl(
      'x509',
      '-req',
      '-in',
      'node.csr',
      '-CA',
      'ca.pem',
      '-CAkey',
      'ca.key',
      '-CAcreateserial',
      '-out',
      'node.pem',
      '-days',
      '2',
      '-copy_extensions',
      'copy',
    );
    await openssl(
      'req',
      '-x509',
      '-key',
      'node.key',
      '-out',
      'other.pem',
      '-days',
      '2',
      '-subj',
      '/CN=other authority',
    );
    await mkdir(file('authorities'));
    await copyFile(file('ca.pem'), file('authorities/ca.pem'));
    await openssl('rehash', 'authorities');
    await writeFile(file('both.pem'), await Promise.all(['node.pem', 'node.key'].map((name) => readFile(file(name)))));
    secure = await startServer();
    const [cert, key, ca] = await Promise.all(['node.pem', 'node.key', 'ca.pem'].map((name) => readFile(file(name))));
    // Many Redis builds lack TLS, so a proxy terminates it.
    const front = createServer({ cert, key, ca, requestCert: true, rejectUnauthorized: true }, (socket) => {
      pipeline(socket, connect(secure.port, '127.0.0.1'), socket, () => undefined);
    });
    autoClose(front);
    tlsPort = await freePort();
    await once(front.listen(tlsPort, '127.0.0.1'), 'listening');
  });

  const own = (): string => `ssl_certfile=${file('node.pem')}&ssl_keyfile=${file('node.key')}`;

  test("the CA, client certificate and key are read from the URL's query", async () => {
    const port = open(
      `rediss://localhost:${tlsPort}/0?ssl_cert_reqs=CERT_REQUIRED&ssl_ca_certs=${encodeURIComponent(file('ca.pem'))}&${own()}`,
    );
    expect(await port.command('PING')).toBe('PONG');
  });

  test('broker_use_ssl enables TLS with its certificates even for a redis:// URL, as in kombu', async () => {
    const useSsl = {
      ssl_ca_certs: file('ca.pem'),
      ssl_certfile: file('node.pem'),
      ssl_keyfile: file('node.key'),
      ssl_cert_reqs: 'required',
    };
    expect(await open(`redis://localhost:${tlsPort}`, { useSsl }).command('PING')).toBe('PONG');
  });

  test.each<[string, (pem: string) => string | Buffer]>([
    ['in UTF-16', (pem) => Buffer.from(`\uFEFF${pem.replaceAll('\n', '\r\n')}`, 'utf16le')],
    ['with a byte order mark in the middle', (pem) => `\uFEFF# shop\n\uFEFF${pem}`],
    ['with indentation', (pem) => pem.replace(/^/gm, '    ')],
    ['with a comment in Latin-1', (pem) => Buffer.from(`# für uns\n${pem}`, 'latin1')],
  ])('certificates and keys are read from files that are saved %s', async (_name, save) => {
    const files = { ssl_ca_certs: 'ca.pem', ssl_certfile: 'node.pem', ssl_keyfile: 'node.key' };
    for (const name of Object.values(files))
      await writeFile(file(`saved-${name}`), save(await readFile(file(name), 'utf8')));
    const query = Object.entries(files).map(([option, name]) => `${option}=${file(`saved-${name}`)}`);
    expect(await open(`rediss://localhost:${tlsPort}/0?${query.join('&')}`).command('PING')).toBe('PONG');
  });

  test('ssl_ca_path accepts a folder of CAs, and ssl_certfile may contain the key', async () => {
    const at = `rediss://localhost:${tlsPort}/0?ssl_ca_path=${file('authorities')}&ssl_certfile=`;
    expect(await open(at + file('both.pem')).command('PING')).toBe('PONG');
    await expect(open(at + file('node.pem')).connect()).rejects.toThrow(/the key must be in ssl_certfile/);
  });

  test("a worker trusts the system's CAs in addition to ssl_ca_certs, unless ssl_check_hostname is false", async () => {
    const at = `rediss://localhost:${tlsPort}/0?ssl_ca_certs=${file('other.pem')}&${own()}`;
    const env = { SSL_CERT_FILE: file('ca.pem') };
    await expectShippedWorker(at, secure.url, {}, env);
    const unchecked = await startWorker({ broker: `${at}&ssl_check_hostname=false` }, { env, awaitReady: false });
    expect(await unchecked.ended).not.toBe(0);
    expect(unchecked.output()).toContain('not signed by a trusted authority');
  });

  test('CERT_NONE accepts any certificate', async () => {
    expect(await open(url(`ssl_cert_reqs=none&${own()}`)).command('PING')).toBe('PONG');
  });

  test('a certificate for another host is refused, unless ssl_check_hostname is false', async () => {
    const ca = `ssl_ca_certs=${file('ca.pem')}&${own()}`;
    await expect(open(url(ca)).connect()).rejects.toThrow(/for another host name; ssl_check_hostname=false accepts it/);
    expect(await open(url(`${ca}&ssl_check_hostname=false`)).command('PING')).toBe('PONG');
  });

  test("a cluster node's certificate is accepted if it matches the seed URL's host, and rejected otherwise", async () => {
    const { address, tls } = parseRedisTarget(url(`ssl_ca_certs=${file('ca.pem')}&${own()}`)).servers[0];
    const reach = (seedHost: string): Promise<Socket> =>
      openSocket({ address, socketPath: null, tls, seedHost }, 60_000, new AbortController().signal);
    (await reach('localhost')).destroy();
    await expect(reach('other.test')).rejects.toMatchObject({ code: 'ERR_TLS_CERT_ALTNAME_INVALID' });
  });

  test('a certificate from an unknown CA is rejected with an error that names ssl_ca_certs and ssl_cert_reqs', async () => {
    await expect(open(url(own())).connect()).rejects.toThrow(/add the authority to ssl_ca_certs; ssl_cert_reqs=none/);
  });

  test('the error for a missing client certificate names ssl_certfile', async () => {
    await expect(open(`rediss://localhost:${tlsPort}/0?ssl_ca_certs=${file('ca.pem')}`).connect()).rejects.toThrow(
      /wants a client certificate: give ssl_certfile/,
    );
  });

  test('the error for an unreadable certificate file names the option and the path', async () => {
    await expect(open(url('ssl_ca_certs=/nowhere/ca.pem')).connect()).rejects.toThrow(
      'cannot read ssl_ca_certs "/nowhere/ca.pem"',
    );
  });

  test('the error explains the mismatch when only the client or only the server uses TLS', async () => {
    await expect(
      open(`rediss://127.0.0.1:${secure.port}`, { retryOnConnect: false, connectTimeoutMs: 500 }).connect(),
    ).rejects.toThrow(/does not speak TLS at this port/);
    await expect(open(`redis://127.0.0.1:${tlsPort}`, { retryOnConnect: false }).connect()).rejects.toThrow(
      /if the port speaks TLS, use rediss:/,
    );
  });
});

describe('Sentinel', () => {
  let master: TestServer;
  let replica: TestServer;
  let sentinels: TestServer[];

  beforeAll(async () => {
    master = await startServer(['--requirepass', 'data', '--masterauth', 'data']);
    replica = await startServer([
      '--replicaof',
      '127.0.0.1',
      String(master.port),
      '--requirepass',
      'data',
      '--masterauth',
      'data',
    ]);
    // In the file, because Sentinel 6.2 does not authenticate a connection that it has opened before SENTINEL SET.
    const settings = [
      `sentinel monitor mymaster 127.0.0.1 ${master.port} 1`,
      'sentinel auth-pass mymaster data',
      'sentinel failover-timeout mymaster 5000',
    ];
    sentinels = await Promise.all([sentinelServer(settings), sentinelServer(settings)]);
  });

  const sentinelServer = (settings: string[] = []) => startSentinel(['requirepass watch', ...settings]);
  const url = (): string => sentinels.map((sentinel) => `sentinel://:data@127.0.0.1:${sentinel.port}/2`).join(';');
  const transportOptions = { master_name: 'mymaster', sentinel_kwargs: { password: 'watch' } };

  test('a client finds the master, with separate passwords for the master and the Sentinels', async () => {
    const port = open(url(), { transportOptions });
    await port.command('SET', 'k', 'v');
    expect(await open(`redis://:data@127.0.0.1:${master.port}/2`).command('GET', 'k')).toBe('v');
    expect(port.displayUrl).not.toMatch(/data|watch/);
  });

  test('a worker reaches its broker and result backend through Sentinel', () =>
    expectShippedWorker(url(), `redis://:data@127.0.0.1:${master.port}/2`, {
      broker_transport_options: transportOptions,
      result_backend_transport_options: transportOptions,
    }));

  test('an unresponsive Sentinel is skipped after its timeout, and the one that replied is asked first next time', async () => {
    let asked = 0;
    const silent = autoClose(createTcpServer((socket) => void ((asked += 1), socket.resume())));
    const port = await freePort();
    await once(silent.listen(port, '127.0.0.1'), 'listening');
    const first = `sentinel://:data@127.0.0.1:${port}/2`;
    const options = {
      transportOptions: { master_name: 'mymaster', sentinel_kwargs: { password: 'watch', socket_timeout: 1 } },
    };
    await expect(open(first, { ...options, retryOnConnect: false }).connect()).rejects.toThrow('no reply within 1 s');
    await open(`${first};${url()}`, options).connect();
    const askedBefore = asked;
    // With the short timeout, a late reply would make the client go on to the silent Sentinel.
    await open(`${first};${url()}`, { transportOptions }).connect();
    expect(asked).toBe(askedBefore);
  });

  test("the error for an unknown master name includes each Sentinel's reply", async () => {
    const port = open(url(), {
      transportOptions: { ...transportOptions, master_name: 'other' },
      retryOnConnect: false,
    });
    await expect(port.connect()).rejects.toThrow(
      /no Sentinel knows a usable master "other" \(127.0.0.1:\d+: .*No such master.*;.*No such master/,
    );
  });

  test('the error for a missing Sentinel password asks for one', async () => {
    const port = open(url(), { transportOptions: { master_name: 'mymaster' }, retryOnConnect: false });
    await expect(port.connect()).rejects.toThrow(/asks for a password/);
  });

  test('min_other_sentinels refuses Sentinels that see too few others', async () => {
    const port = open(url(), {
      transportOptions: { ...transportOptions, min_other_sentinels: 7 },
      retryOnConnect: false,
    });
    await expect(port.connect()).rejects.toThrow(/min_other_sentinels is 7/);
  });

  test('the address of the last master is not used again once Sentinel names another', async () => {
    const [sentinel, first, second] = await Promise.all([sentinelServer(), startServer(), startServer()]);
    const admin = open(`redis://:watch@127.0.0.1:${sentinel.port}`);
    await admin.command('SENTINEL', 'MONITOR', 'mymaster', '127.0.0.1', first.port, 1);
    const own = `sentinel://127.0.0.1:${sentinel.port}/0`;
    const port = open(own, { transportOptions });
    const subscriber = autoClose(openSubscriber(parseRedisTarget(own, { transportOptions }), QUICK));
    await Promise.all([port.connect(), subscriber.subscribe('news')]);
    await admin.command('SENTINEL', 'REMOVE', 'mymaster');
    await admin.command('SENTINEL', 'MONITOR', 'mymaster', '127.0.0.1', second.port, 1);
    // The first server stays a master at its address, as an unrelated server there would be.
    const stranger = open(first.url);
    for (const type of ['normal', 'pubsub']) await stranger.command('CLIENT', 'KILL', 'TYPE', type);
    await port.command('SET', 'k', 'v');
    const current = open(second.url);
    expect(await current.command('GET', 'k')).toBe('v');
    await until('the subscriber', async () => (await current.command('PUBLISH', 'news', '')) === 1);
  });

  test('commands wait during a failover, and then go to the new master', async () => {
    const port = open(url(), { transportOptions });
    await port.command('SET', 'k', 'before');
    for (const sentinel of sentinels) {
      const watcher = open(`redis://:watch@127.0.0.1:${sentinel.port}`);
      await until('it knows the replica and the other Sentinel', async () => {
        const state = (await watcher.command('SENTINEL', 'MASTER', 'mymaster')) as string[];
        return ['num-slaves', 'num-other-sentinels'].every((name) => state[state.indexOf(name) + 1] === '1');
      });
      // Set this only here. Earlier, Sentinel could replace a master that is merely slow, and break the other tests.
      await watcher.command('SENTINEL', 'SET', 'mymaster', 'down-after-milliseconds', 500);
    }
    await master.kill();
    const set = port.command('SET', 'k', 'after');
    expect(await set).toBe('OK');
    expect(await open(`redis://:data@127.0.0.1:${replica.port}/2`).command('GET', 'k')).toBe('after');
  });
});
