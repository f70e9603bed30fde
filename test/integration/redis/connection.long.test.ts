import { describe, expect, jest, test } from '@jest/globals';
import { createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { logConnection } from '../../../src/broker/connection-log.ts';
import { BrokerConnectionError, RedisReplyError } from '../../../src/errors.ts';
import { openRedis } from '../../../src/redis/connection/connection.ts';
import { type RedisOptions } from '../../../src/redis/base/options.ts';
import { type RedisPort, type Script } from '../../../src/redis/base/port.ts';
import { openSubscriber } from '../../../src/redis/connection/subscriber.ts';
import { requireServer } from '../../../src/redis/connection/server-info.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import { keepBusy } from '../../support/busy.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { ask, freePort, startServer } from '../../support/redis.ts';
import { named, Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { SlowLine } from '../../support/slow-network.ts';
import { until } from '../../support/until.ts';

const QUICK: RedisOptions = { backoff: { startMs: 10, stepMs: 20, maxMs: 100, jitter: 0 }, connectTimeoutMs: 60_000 };

const redis = useRedis();

function open(url: string | readonly string[], options: RedisOptions = {}): RedisPort {
  const port = openRedis(parseRedisTarget(url), { ...QUICK, ...options });
  onCleanup(() => port.destroy());
  return port;
}

const once = (port: RedisPort, event: 'ready' | 'lost' | 'retrying'): Promise<unknown[]> =>
  new Promise((resolve) => {
    const listener = (...args: unknown[]): void => {
      port.off(event, listener);
      resolve(args);
    };
    port.on(event, listener);
  });

/** Resolves when a client is blocked in BLPOP. */
const popping = (observer: RedisPort): Promise<void> =>
  until('it waits', async () => /flags=b .*cmd=blpop/.test(String(await observer.command('CLIENT', 'LIST'))));

async function killClients(observer: RedisPort): Promise<void> {
  await observer.command('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');
}

describe('commands', () => {
  test('replies keep their raw RESP2 form for uppercase and lowercase command names', async () => {
    const port = open(redis.freshDb());
    expect(await port.command('set', 'k', 'ü')).toBe('OK');
    expect(await port.command('GET', 'k')).toBe('ü');
    expect(await port.command('get', 'none')).toBeNull();
    expect(await port.command('HSET', 'h', 'a', 1, 'b', 2)).toBe(2);
    expect(await port.command('hgetall', 'h')).toEqual(['a', '1', 'b', '2']);
    expect(await port.command('HGETALL', 'h')).toEqual(['a', '1', 'b', '2']);
  });

  test('commandBuffers preserves bytes that are not valid UTF-8', async () => {
    const port = open(redis.freshDb());
    const bytes = Buffer.from([0, 255, 254, 128]);
    await port.command('SET', 'b', bytes);
    expect(await port.commandBuffers('GET', 'b')).toEqual(bytes);
    expect(await port.commandBuffers('LRANGE', 'none', 0, -1)).toEqual([]);
  });

  test('a connection selects the database in its URL', async () => {
    const url = redis.freshDb();
    await open(url).command('SET', 'here', '1');
    expect(await open(redis.url).command('EXISTS', 'here')).toBe(0);
    expect(await open(url).command('EXISTS', 'here')).toBe(1);
  });

  test("an error reply rejects with its Redis error code, and omits the command's arguments", async () => {
    const port = open(redis.freshDb());
    await port.command('SET', 'k', 'x');
    const error = await port.command('LPUSH', 'k', 'precious').catch((reason: unknown) => reason);
    expect(error).toBeInstanceOf(RedisReplyError);
    expect((error as RedisReplyError).reply).toBe('WRONGTYPE');
    expect((error as RedisReplyError).cause).not.toHaveProperty('command');
  });

  test('a pipeline gives each reply or its error, in order', async () => {
    const port = open(redis.freshDb());
    const replies = await port.pipeline([
      ['SET', 'k', 'v'],
      ['LPUSH', 'k', 'x'],
      ['GET', 'k'],
      ['HSET', 'h', 'f', Buffer.from('b')],
    ]);
    expect(replies).toEqual(['OK', expect.any(RedisReplyError), 'v', 1]);
    expect(await port.pipeline([])).toEqual([]);
  });

  test('a transaction gives the replies of its commands', async () => {
    const port = open(redis.freshDb());
    expect(
      await port.transaction([
        ['SET', 'k', '1'],
        ['INCR', 'k'],
        ['HSET', 'h', 'a', 'b'],
        ['HGETALL', 'h'],
      ]),
    ).toEqual(['OK', 2, 1, ['a', 'b']]);
  });

  test('a transaction with a refused command rejects and has no effect', async () => {
    const port = open(redis.freshDb());
    await expect(port.transaction([['SET', 'k', '1'], ['NOSUCHCOMMAND']])).rejects.toMatchObject({
      message: expect.stringContaining('unknown command'),
    });
    expect(await port.command('EXISTS', 'k')).toBe(0);
    await port.command('SET', 's', 'x');
    await expect(port.transaction([['LPUSH', 's', '1']])).rejects.toMatchObject({ reply: 'WRONGTYPE' });
  });

  test('1000 commands at once all get their own replies', async () => {
    const port = open(redis.freshDb());
    const replies = await Promise.all(Array.from({ length: 1_000 }, (_, index) => port.command('ECHO', index)));
    expect(replies).toEqual(Array.from({ length: 1_000 }, (_, index) => String(index)));
  });
});

test('requireServer accepts a standalone Redis, and returns its mode, role and version', async () => {
  const info = await requireServer(open(redis.url));
  expect(info).toMatchObject({ mode: 'standalone', clusterEnabled: false, role: 'master' });
  expect(info.version).toMatch(/^\d+\.\d+/);
});

test('a server with INFO disabled is accepted, and one with SELECT disabled allows only database 0', async () => {
  const { url } = await startServer(['--rename-command', 'INFO', 'hidden', '--rename-command', 'SELECT', 'hidden-too']);
  expect(await requireServer(open(url))).toMatchObject({ version: null });
  await expect(open(`${url}/1`).connect()).rejects.toThrow(/hides it .*use database 0/);
});

test('requireServer rejects a cluster node, and accepts a user who may not call INFO', async () => {
  const cluster = await startServer(['--cluster-enabled', 'yes']);
  await expect(requireServer(open(cluster.url))).rejects.toThrow(/is a Redis Cluster/);
  const guarded = await startServer(['--user', 'mute', 'on', 'nopass', '~*', '+@all', '-info']);
  // The client library must not print its own warning to the console.
  const warnings = jest.spyOn(console, 'warn').mockImplementation(() => undefined);
  onCleanup(() => warnings.mockRestore());
  expect(await requireServer(open(`redis://mute:x@127.0.0.1:${guarded.port}`))).toMatchObject({ version: null });
  expect(warnings).not.toHaveBeenCalled();
});

describe('scripts', () => {
  const add: Script = {
    name: 'add',
    lua: '-- KEYS: counter. ARGV: amount. Returns the sum.\nreturn redis.call("INCRBY", KEYS[1], ARGV[1])',
  };

  test('a script unknown to the server is loaded once, also for many calls at once', async () => {
    const port = open(redis.freshDb());
    await port.command('SCRIPT', 'FLUSH');
    await port.command('CONFIG', 'RESETSTAT');
    const sums = await Promise.all(Array.from({ length: 50 }, () => port.run(add, ['n'], [1])));
    expect([...sums].sort((a, b) => Number(a) - Number(b))).toEqual(
      Array.from({ length: 50 }, (_, index) => index + 1),
    );
    const stats = String(await port.command('INFO', 'commandstats'));
    // Redis 6.2 counts all SCRIPT subcommands together. Only LOAD has run since the reset.
    expect(/cmdstat_script(?:\|load)?:calls=(\d+)/.exec(stats)?.[1]).toBe('1');
  });

  test('script calls run in order, even while the script is being loaded', async () => {
    const port = open(redis.freshDb());
    await port.command('SCRIPT', 'FLUSH');
    const sums: Promise<unknown>[] = [];
    const script = { isLoaded: false };
    while (!script.isLoaded) {
      const sum = port.run(add, ['n'], [1]);
      sums.push(sum);
      void sum.then(() => (script.isLoaded = true));
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(await Promise.all(sums)).toEqual(sums.map((_, index) => index + 1));
  });

  test('a script is loaded again after SCRIPT FLUSH', async () => {
    const port = open(redis.freshDb());
    await port.run(add, ['n'], [1]);
    await port.command('SCRIPT', 'FLUSH');
    expect(await port.run(add, ['n'], [41])).toBe(42);
  });

  test('a script runs even if the script cache is flushed after every load', async () => {
    const url = redis.freshDb();
    const observer = open(url);
    const proxy = await Proxy.start(url);
    const port = open(proxy.url);
    for (let loads = 0; loads < 10; loads += 1) {
      void proxy.hold('reply', named('SCRIPT')).then(async (held) => {
        await observer.command('SCRIPT', 'FLUSH');
        held.pass();
      });
    }
    await observer.command('SCRIPT', 'FLUSH');
    expect(await port.run(add, ['n'], [42])).toBe(42);
  });

  test('a user who may not load scripts can run them', async () => {
    const url = new URL(redis.freshDb());
    const observer = open(url.href);
    await observer.command('ACL', 'SETUSER', 'loads-none', 'on', '>pw', '~*', '&*', '+@all', '-script');
    await observer.command('SCRIPT', 'FLUSH');
    Object.assign(url, { username: 'loads-none', password: 'pw' });
    expect(await open(url.href).run(add, ['n'], [42])).toBe(42);
    await observer.command('ACL', 'DELUSER', 'loads-none');
  });

  test('runBuffers returns bytes, run returns text', async () => {
    const port = open(redis.freshDb());
    const echo: Script = { name: 'echo', lua: 'return {ARGV[1], 7}' };
    expect(await port.runBuffers(echo, [], [Buffer.from([255, 0])])).toEqual([Buffer.from([255, 0]), 7]);
    expect(await port.run(echo, [], ['ä'])).toEqual(['ä', 7]);
  });

  test('an error names the script', async () => {
    const port = open(redis.freshDb());
    await expect(port.run({ name: 'broken', lua: 'return nothing.at.all' }, [], [])).rejects.toThrow(
      /^script broken: /,
    );
    await expect(port.run({ name: 'no-lua', lua: 'this is no lua' }, [], [])).rejects.toThrow(
      /^script no-lua: .*compil/,
    );
  });
});

describe('connection loss', () => {
  test('a connection emits lost, retrying and ready, in this order', async () => {
    const port = open(redis.freshDb());
    await port.connect();
    const seen: string[] = [];
    port.on('lost', () => seen.push('lost'));
    port.on('retrying', (delayMs, attempt) => seen.push(`retrying ${delayMs} ${attempt}`));
    const ready = once(port, 'ready').then(() => seen.push('ready'));
    await killClients(open(redis.url));
    await ready;
    expect(seen).toEqual(['lost', 'retrying 10 1', 'ready']);
    expect(port.isReady).toBe(true);
  });

  test('commands that are issued while Redis is down run when it returns', async () => {
    const own = await startServer();
    const port = open(own.url);
    await port.connect();
    const lost = once(port, 'lost');
    await own.kill();
    await lost;
    expect(port.isReady).toBe(false);
    const reply = port.command('INCR', 'n');
    const all = port.pipeline([
      ['INCR', 'n'],
      ['INCR', 'n'],
    ]);
    const both = port.transaction([
      ['INCR', 'n'],
      ['INCR', 'n'],
    ]);
    await startServer([], { port: own.port });
    expect(await reply).toBe(1);
    expect(await all).toEqual([2, 3]);
    expect(await both).toEqual([4, 5]);
  });

  test('repeated cuts of a working connection neither lengthen the delay nor use up the retries, and are logged', async () => {
    const [port, observer] = [open(redis.freshDb(), { maxRetries: 3 }), open(redis.url)];
    const [delays, lines]: [number[], string[]] = [[], []];
    port.on('retrying', (delayMs) => delays.push(delayMs));
    logConnection(port, keepingLogger(lines), 3);
    for (let cuts = 1; cuts <= 6; cuts += 1) {
      await port.command('PING');
      const lost = once(port, 'lost');
      await killClients(observer);
      await lost;
    }
    await port.command('PING');
    expect(delays).toEqual([10, 30, 30, 30, 30, 30]);
    expect(lines.filter((line) => line.startsWith('WARNING'))).toEqual([
      expect.stringContaining('Connection to broker lost'),
      expect.stringContaining('was lost again soon after a reconnect'),
    ]);
  });

  test('a connection that is cut at each attempt of one command backs off, and gives up', async () => {
    const proxy = await Proxy.start(redis.freshDb());
    const port = open(proxy.url, { maxRetries: 3 });
    const delays: number[] = [];
    port.on('retrying', (delayMs) => delays.push(delayMs));
    const cutting = (async () => {
      for (let cuts = 0; cuts < 4; cuts += 1) await proxy.lose('command', named('SET'));
    })();
    await expect(port.command('SET', 'k', 'v')).rejects.toThrow(BrokerConnectionError);
    await cutting;
    expect(delays).toEqual([10, 30, 50]);
  });

  test('an unanswered command is sent again', async () => {
    const url = redis.freshDb();
    const [port, observer] = [open(url), open(url)];
    await Promise.all([port.connect(), observer.connect()]);
    const popped = port.command('BLPOP', 'list', 0);
    await popping(observer);
    const ready = once(port, 'ready');
    await killClients(observer);
    await ready;
    await observer.command('RPUSH', 'list', 'late');
    expect(await popped).toEqual(['list', 'late']);
  });

  test('an oversized command that makes Redis disconnect is rejected, and later commands succeed', async () => {
    const { url } = await startServer(['--client-query-buffer-limit', '1mb']);
    const port = open(url);
    const large = port.command('SET', 'k', 'x'.repeat(3_000_000));
    const small = port.command('PING');
    await expect(large).rejects.toThrow(/closed the connection each time it got this command of 3\.0 MB/);
    expect(await small).toBe('PONG');
  });

  test('a large command is retried until it succeeds if the network causes the disconnects', async () => {
    const proxy = await Proxy.start(redis.freshDb());
    const port = open(proxy.url);
    await port.connect();
    let cuts = 0;
    const isLarge = named('SET');
    const cutting = (async () => {
      for (; cuts < 8; cuts += 1) await proxy.lose('command', isLarge);
    })();
    // Cut idle connections too, however long the reconnect takes.
    const timer = setInterval(() => proxy.cutAll(), 200);
    const set = port.command('SET', 'k', 'x'.repeat(600_000));
    await Promise.race([cutting, set]).finally(() => clearInterval(timer));
    expect(cuts).toBe(8);
    expect(await set).toBe('OK');
  });

  test('resend: false rejects unanswered commands, and later commands work', async () => {
    const port = open(redis.freshDb(), { resend: false, maxBlockMs: Infinity });
    const observer = open(redis.url);
    const popped = port.command('BLPOP', 'list', 0);
    const rejected = expect(popped).rejects.toThrow(/lost before the reply came/);
    await popping(observer);
    await killClients(observer);
    await rejected;
    expect(await port.command('PING')).toBe('PONG');
  });

  test('retry delays grow, and connect rejects with the cause after maxRetries', async () => {
    const port = open(`redis://127.0.0.1:${await freePort()}`, { maxRetries: 3 });
    const pauses: number[] = [];
    port.on('retrying', (delayMs) => pauses.push(delayMs));
    const waiting = port.command('PING').catch((error: unknown) => error);
    await expect(port.connect()).rejects.toThrow(/cannot connect to redis:\/\/127.0.0.1:\d+\/0: nothing listens there/);
    expect(pauses).toEqual([10, 30, 50]);
    expect(await waiting).toBeInstanceOf(BrokerConnectionError);
  });

  test('a connection that has given up reconnects for the next command', async () => {
    const number = await freePort();
    const port = open(`redis://127.0.0.1:${number}`, { retryOnConnect: false });
    await expect(port.connect()).rejects.toThrow(BrokerConnectionError);
    await expect(port.command('PING')).rejects.toThrow(BrokerConnectionError);
    await startServer([], { port: number });
    expect(await port.command('PING')).toBe('PONG');
    await expect(port.connect()).resolves.toBeUndefined();
  });

  test('a first connection that is retried succeeds when the server comes up', async () => {
    const number = await freePort();
    const port = open(`redis://127.0.0.1:${number}`);
    const connected = port.connect();
    await once(port, 'retrying');
    await startServer([], { port: number });
    await connected;
    expect(port.isReady).toBe(true);
  });

  test('a client with several URLs switches to the next immediately when the first server dies', async () => {
    const [first, second] = await Promise.all([startServer(), startServer()]);
    const port = open(`${first.url}/3;${second.url}/3`, {
      backoff: { startMs: 3_600_000, stepMs: 0, maxMs: 3_600_000, jitter: 0 },
    });
    await port.command('SET', 'who', 'first');
    await first.kill();
    expect(await port.command('SET', 'who', 'second')).toBe('OK');
    expect(await open(`${second.url}/3`).command('GET', 'who')).toBe('second');
  });

  test('a write that a read-only replica rejects goes to the next URL', async () => {
    const master = await startServer();
    const replica = await startServer(['--replicaof', '127.0.0.1', String(master.port)]);
    const port = open([replica.url, master.url]);
    expect(await port.command('SET', 'k', 'v')).toBe('OK');
    const again = open([replica.url, master.url]);
    expect(
      await again.transaction([
        ['SET', 'k', 'w'],
        ['GET', 'k'],
      ]),
    ).toEqual(['OK', 'w']);
    const script: Script = { name: 'write', lua: 'return redis.call("SET", KEYS[1], "x")' };
    expect(await open([replica.url, master.url]).run(script, ['k'], [])).toBe('OK');
  });

  test('a write to a replica with no other URL is retried with growing delays and a read-only error', async () => {
    // The master does not exist. A replica that starts to sync would reply with LOADING instead.
    const replica = await startServer(['--replicaof', '127.0.0.1', String(await freePort())]);
    const port = open(replica.url, { maxRetries: 3 });
    const seen: [number, string | undefined][] = [];
    port.on('retrying', (delayMs, _attempt, error) => seen.push([delayMs, error?.message]));
    await expect(port.command('SET', 'k', 'v')).rejects.toThrow(BrokerConnectionError);
    expect(seen.map(([delayMs]) => delayMs)).toEqual([10, 30, 50]);
    expect(seen[0]?.[1]).toContain('read-only replica');
  });

  test('commands wait while the server loads its data', async () => {
    const first = await startServer(['--rdbcompression', 'no']);
    const port = open(first.url);
    const value = 'x'.repeat(10_000);
    await port.pipeline(Array.from({ length: 2_000 }, (_, index) => ['SET', `k${index}`, value] as const));
    await port.command('SAVE');
    const errors: (string | undefined)[] = [];
    port.on('retrying', (_delayMs, _attempt, error) => errors.push(error?.message));
    await first.kill();
    // Loading takes ten seconds, unless the delay is removed. Redis replies each time it has read 2 MB.
    await startServer(['--dir', first.directory, '--key-load-delay', '5000'], { port: first.port });
    const hasty = open(first.url, { busyLimitMs: 0, maxRetries: 1 });
    await expect(hasty.command('GET', 'k999')).rejects.toThrow('still loading its data');
    // Redis 6.2 rejects CONFIG SET while it loads.
    await ask(first.port, '127.0.0.1', [['CONFIG', 'SET', 'key-load-delay', '0']]).catch(() => undefined);
    expect(await port.command('GET', 'k999')).toBe(value);
    expect(errors.join()).toContain('loading its data');
  });

  test("commands wait in order while another client's script keeps Redis busy", async () => {
    const { url } = await startServer();
    const [port, fresh] = [open(`${url}/1`), open(`${url}/1`)];
    const subscriber = autoClose(openSubscriber(parseRedisTarget(url), QUICK));
    const heard: string[] = [];
    subscriber.onMessage((channel) => heard.push(channel));
    await Promise.all([port.connect(), subscriber.connect()]);
    const end = await keepBusy(url);

    const push: Script = { name: 'push', lua: "return redis.call('RPUSH', KEYS[1], ARGV[1])" };
    const tellings: Promise<unknown>[] = [once(port, 'retrying'), once(fresh, 'retrying')];
    const replies = Promise.all([
      port.command('RPUSH', 'l', 'a'),
      port.pipeline([
        ['RPUSH', 'l', 'b'],
        ['LRANGE', 'l', 0, -1],
      ]),
      port.run(push, ['by script'], ['c']),
      port.transaction([
        ['RPUSH', 'together', 'd'],
        ['LLEN', 'together'],
      ]),
      fresh.command('SET', 'k', 'v'),
      subscriber.subscribe('news'),
    ]);
    await Promise.all(tellings);
    await end();
    expect(await replies).toEqual([1, [2, ['a', 'b']], 1, [1, 1], 'OK', undefined]);
    await until('what was subscribed is heard', async () => {
      await port.command('PUBLISH', 'news', '');
      return heard.length > 0;
    });
  });
});

describe('unresponsive servers', () => {
  /** Starts a server that replies to each chunk with the result of `answer`, or not at all if that is null. */
  async function silentServer(answer: (chunk: string) => string | null): Promise<number> {
    const sockets: Socket[] = [];
    const tcp = createServer((socket) => {
      sockets.push(socket);
      socket.on('data', (chunk) => {
        const reply = answer(chunk.toString());
        if (reply !== null) socket.write(reply);
      });
      socket.on('error', () => undefined);
    });
    onCleanup(() => {
      for (const socket of sockets) socket.destroy();
      tcp.close();
    });
    tcp.listen(0, '127.0.0.1');
    await new Promise((resolve) => tcp.once('listening', resolve));
    return (tcp.address() as { port: number }).port;
  }

  const info = '$9\r\nloading:0\r\n';

  test('connect times out if the server accepts the connection but never replies', async () => {
    const port = open(`redis://127.0.0.1:${await silentServer(() => null)}`, {
      connectTimeoutMs: 200,
      retryOnConnect: false,
    });
    await expect(port.connect()).rejects.toThrow(/no reply for 0.2 s/);
  });

  test('a connection counts as lost if a command gets no reply within replyTimeoutMs', async () => {
    const port = open(`redis://127.0.0.1:${await silentServer((chunk) => (chunk.includes('info') ? info : null))}`, {
      replyTimeoutMs: 200,
      resend: false,
    });
    await port.connect();
    const lost = once(port, 'lost');
    await expect(port.command('GET', 'k')).rejects.toThrow(BrokerConnectionError);
    expect(await lost).toEqual([expect.objectContaining({ message: expect.stringContaining('no reply for 0.2 s') })]);
  });

  test('an unanswered command is rejected once all reconnects have timed out, and is not sent again later', async () => {
    const sent: string[] = [];
    let isSilent = false;
    const port = open(
      `redis://127.0.0.1:${await silentServer((chunk) => {
        if (chunk.includes('info')) return isSilent ? null : info;
        sent.push(chunk);
        isSilent = chunk.includes('first');
        return isSilent ? null : '+OK\r\n';
      })}`,
      { replyTimeoutMs: 200, connectTimeoutMs: 200, maxRetries: 1 },
    );
    await expect(port.command('SET', 'first', 1)).rejects.toThrow(/cannot connect.*no reply for 0.2 s/);
    isSilent = false;
    expect(await port.command('SET', 'second', 2)).toBe('OK');
    expect(sent).toEqual([expect.stringContaining('first'), expect.stringContaining('second')]);
  });

  test('the health check detects an idle connection whose server has stopped replying', async () => {
    const port = open(`redis://127.0.0.1:${await silentServer((chunk) => (chunk.includes('info') ? info : null))}`, {
      replyTimeoutMs: 200,
      healthCheckMs: 100,
    });
    await port.connect();
    await once(port, 'lost');
  });

  test('replyTimeoutMs does not interrupt a blocking read within maxBlockMs', async () => {
    const port = open(redis.freshDb(), { replyTimeoutMs: 200, maxBlockMs: 60_000, resend: false });
    expect(await port.command('BLPOP', 'none', 0.8)).toBeNull();
    const forever = open(redis.freshDb(), {
      replyTimeoutMs: 100,
      maxBlockMs: Infinity,
      healthCheckMs: 50,
      resend: false,
    });
    const popped = forever.command('BLPOP', 'none', 0);
    expect(await Promise.race([popped, sleep(600, 'still waiting')])).toBe('still waiting');
    forever.destroy();
    await expect(popped).rejects.toThrow(BrokerConnectionError);
  });

  test('a reply that is not valid RESP rejects the command with BrokerConnectionError', async () => {
    const port = open(
      `redis://127.0.0.1:${await silentServer((chunk) => (chunk.includes('info') ? info : 'HTTP/1.1 400 Bad Request\r\n\r\n'))}`,
      { maxRetries: 1 },
    );
    await expect(port.command('GET', 'k')).rejects.toThrow(BrokerConnectionError);
  });
});

describe('closing', () => {
  test('close waits for pending replies, and is idempotent', async () => {
    const port = open(redis.freshDb());
    await port.connect();
    const replies = Promise.all(Array.from({ length: 100 }, () => port.command('INCR', 'n')));
    await Promise.all([port.close(), port.close()]);
    expect((await replies).at(-1)).toBe(100);
    await port.close();
    await expect(port.command('PING')).rejects.toThrow(/is closed/);
    await expect(port.connect()).rejects.toThrow(/is closed/);
  });

  test('close resolves before, during and between connection attempts, and rejects pending commands', async () => {
    const dormant = open(redis.freshDb());
    await dormant.close();
    const dead = `redis://127.0.0.1:${await freePort()}`;
    const trying = open(dead, { backoff: { startMs: 3_600_000, stepMs: 0, maxMs: 3_600_000, jitter: 0 } });
    const waiting = trying.command('PING').catch((error: unknown) => error);
    const connected = trying.connect().catch((error: unknown) => error);
    await once(trying, 'retrying');
    await trying.close();
    expect(await waiting).toBeInstanceOf(BrokerConnectionError);
    expect(await connected).toBeInstanceOf(BrokerConnectionError);
    // The attempt cannot finish, because the server never replies to the TLS handshake.
    const mute = await SlowLine.start(redis.url, { isMute: true });
    const dialling = open(mute.url.replace('redis:', 'rediss:'));
    const reply = dialling.command('PING').catch((error: unknown) => error);
    await until('the attempt to start', () => mute.connections > 0);
    await dialling.close();
    expect(await reply).toBeInstanceOf(BrokerConnectionError);
    const gaveUp = open(dead, { retryOnConnect: false });
    await gaveUp.connect().catch(() => undefined);
    await gaveUp.close();
  });

  test('destroy rejects pending commands', async () => {
    const port = open(redis.freshDb(), { maxBlockMs: Infinity });
    const popped = port.command('BLPOP', 'none', 0);
    await port.connect();
    port.destroy();
    await expect(popped).rejects.toThrow(/is closed/);
  });
});
