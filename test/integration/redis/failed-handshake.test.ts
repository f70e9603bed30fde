/**
 * A port's commands wait for a ready connection, also those that ioredis uses in its own handshake. This relies on
 * internals of ioredis, so these tests also guard its upgrades.
 */
import { describe, expect, test } from '@jest/globals';
import { Command } from 'ioredis';
import { BrokerConnectionError, RedisReplyError } from '../../../src/errors.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import type { RedisOptions } from '../../../src/redis/base/options.ts';
import type { RedisCommand, RedisPort } from '../../../src/redis/base/port.ts';
import { openRedis } from '../../../src/redis/connection/connection.ts';
import { onCleanup, useRedis } from '../../support/fixture.ts';
import { named, Proxy } from '../../support/proxy.ts';
import { until } from '../../support/until.ts';

const OPTIONS: RedisOptions = {
  clientName: 'shop',
  backoff: { startMs: 10, stepMs: 0, maxMs: 10, jitter: 0 },
  connectTimeoutMs: 60_000,
};

/** The reply to INFO shows that it ran between the two writes. */
const COMMANDS: readonly RedisCommand[] = [
  ['RPUSH', 'first', 'a'],
  ['INFO', 'keyspace'],
  ['client', 'INFO'],
  ['RPUSH', 'second', 'a', 'b'],
];

const ALL_REJECTED = COMMANDS.map(() => expect.any(BrokerConnectionError));

const redis = useRedis();

/** Returns a list that gets each reply or error as it arrives. */
function send(port: RedisPort, commands: readonly RedisCommand[]): unknown[] {
  const outcomes: unknown[] = [];
  const record = (outcome: unknown): void => void outcomes.push(outcome);
  for (const command of commands) port.command(...command).then(record, record);
  return outcomes;
}

describe.each([
  ['first connection', 'SELECT'],
  ['first connection', 'INFO'],
  ['reconnect', 'SELECT'],
  ['reconnect', 'INFO'],
])('if the handshake of a %s fails at its %s,', (connection, step) => {
  /** Opens a port, and resolves while its handshake waits for a reply. */
  async function openHeld(options: RedisOptions = {}) {
    const proxy = await Proxy.start(redis.freshDb());
    const target = parseRedisTarget(proxy.url);
    const port = openRedis(target, { ...OPTIONS, ...options });
    onCleanup(() => port.destroy());
    if (connection === 'reconnect') await port.connect();
    const holdHandshake = () => proxy.hold('reply', named(step));
    const held = holdHandshake();
    if (connection === 'reconnect') proxy.cutAll();
    else port.connect().catch(() => undefined);
    return { proxy, port, db: target.db, holdHandshake, handshake: await held };
  }

  test('the commands sent during it are answered after the next handshake, in order and in their database', async () => {
    const { port, db, holdHandshake, handshake } = await openHeld();
    const outcomes = send(port, COMMANDS);
    const next = holdHandshake();
    handshake.cut();
    const nextHandshake = await next;
    expect(outcomes).toEqual([]);
    nextHandshake.pass();
    expect(await port.command('PING')).toBe('PONG');
    expect(outcomes).toEqual([
      1,
      expect.stringContaining(`\ndb${db}:keys=1,`),
      expect.stringMatching(new RegExp(` name=shop .* db=${db} `, 'u')),
      2,
    ]);
  });

  test('no command with a name that ioredis allows in a handshake stays unanswered', async () => {
    const { port, handshake } = await openHeld();
    const names = Command.FLAGS.HANDSHAKE_COMMANDS;
    expect(names).toContain('info');
    // Redis refuses these arguments or ignores them, so no command changes the connection.
    const outcomes = send(
      port,
      names.map((name) => [name, 'a', 'b', 'c']),
    );
    handshake.cut();
    expect(await port.command('PING')).toBe('PONG');
    const answered = outcomes.filter((outcome) => typeof outcome === 'string' || outcome instanceof RedisReplyError);
    expect(answered).toHaveLength(names.length);
  });

  test('the commands sent during it are rejected at close()', async () => {
    const { port, holdHandshake, handshake } = await openHeld();
    const outcomes = send(port, COMMANDS);
    const next = holdHandshake();
    handshake.cut();
    await next;
    await port.close();
    await until('each command has settled', () => outcomes.length === COMMANDS.length);
    expect(outcomes).toEqual(ALL_REJECTED);
  });

  test('the commands sent during it are rejected when the retries are exhausted', async () => {
    const { proxy, port } = await openHeld({ maxRetries: 3 });
    const outcomes = send(port, COMMANDS);
    proxy.refuse(true);
    await expect(port.connect()).rejects.toThrow('cannot connect');
    await until('each command has settled', () => outcomes.length === COMMANDS.length);
    expect(outcomes).toEqual(ALL_REJECTED);
  });
});
