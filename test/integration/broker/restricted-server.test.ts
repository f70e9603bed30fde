/** Simulates servers that let scripts use only the keys in KEYS, or that lack commands. */
import { expect, jest, test } from '@jest/globals';
import { brokerSettings } from '../../../src/broker/base/settings.ts';
import { deleteExpired, JOIN, LEAVE, RESTORE_LISTED } from '../../../src/broker/leases/scripts.ts';
import { requeueAbandoned } from '../../../src/broker/places/abandoned.ts';
import { undeclaredKeyFindings } from '../../../src/cli/doctor/capabilities.ts';
import { examine } from '../../../src/cli/doctor/examine.ts';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testChannel, testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
const GUARD = `
  local real, declared = redis, {}
  for _, key in ipairs(KEYS) do declared[key] = true end
  local function guarded(name, ...)
    if ... and name ~= 'INFO' and not declared[...] then return { err = 'ERR undeclared key ' .. (...) } end
    return real.pcall(name, ...)
  end
  local redis = { pcall = guarded, error_reply = real.error_reply }
  function redis.call(...)
    local reply = guarded(...)
    if type(reply) == 'table' and reply.err then error(reply.err) end
    return reply
  end
`;

function strictPort(url: string): RedisPort {
  const redis = testPort(url);
  redis.run = ({ lua }, keys, args) => redis.command('EVAL', GUARD + lua, keys.length, ...keys, ...args);
  redis.runBuffers = ({ lua }, keys, args) => redis.commandBuffers('EVAL', GUARD + lua, keys.length, ...keys, ...args);
  return redis;
}

test('recovery, the sweep, expiry and leaving work with declared keys only', async () => {
  const url = server.freshDb();
  const redis = strictPort(url);
  const settings = brokerSettings(autoClose(new Celeriac('shop', { brokerUrl: url })).config, 'write');
  const { keys } = settings;
  const { channel, deliveries } = testChannel(url);
  // The lease thread could renew the lease once more after `destroy()`.
  jest.spyOn(channel.membership, 'renewInThread').mockReturnValue();
  await channel.start();
  await redis.command('LPUSH', 'celery', ...['held', 'parked'].map((tag) => envelope({}, { delivery_tag: tag })));
  await until('both are taken', () => deliveries.length === 2);
  await deliveries[1]?.park(Date.now() / 1000 + 3600);
  channel.destroy();
  for (const key of [keys.members, keys.consumers('celery')]) await redis.command('ZADD', key, 1, channel.instance);
  await redis.command('SADD', 'mailboxes', 'dead');
  await redis.command('HSET', keys.member(channel.instance), 'bindings', '[["mailboxes", "dead"]]');
  const peer = { instance: 'peer', queues: [], lists: [] };
  await JOIN.run(redis, keys, peer, 600, { node: 'peer' });
  expect(await requeueAbandoned({ redis, settings, logger: keepingLogger([]), quarantineMaxLength: 10 })).toBe(2);
  expect(await redis.command('EXISTS', 'mailboxes', keys.member(channel.instance))).toBe(0);

  await redis.command('ZADD', keys.unackedIndex, 1, 'old');
  await RESTORE_LISTED.run(redis, keys, [{ field: 'old', score: '1', message: Buffer.from('m'), lists: ['swept'] }]);
  expect(await redis.command('LLEN', 'swept')).toBe(1);
  await redis.command('ZADD', keys.expiry, 1, 'swept');
  await deleteExpired(redis, keys);
  expect(await redis.command('EXISTS', 'swept')).toBe(0);
  expect(await LEAVE.run(redis, keys, peer)).toBe(true);
});

test('doctor reports a server that refuses undeclared keys', async () => {
  expect(await undeclaredKeyFindings(testPort(server.url), 'k')).toEqual([]);
  const [finding] = await undeclaredKeyFindings(strictPort(server.url), 'k');
  expect(finding?.text).toContain('keys that they do not declare');
});

test('doctor names missing commands', async () => {
  const { url } = await startServer(['PSUBSCRIBE', 'BLMOVE'].flatMap((name) => ['--rename-command', name, '']));
  const findings = await examine(autoClose(new Celeriac('shop', { brokerUrl: url })), 0.1);
  expect(findings.map(({ text }) => text).join('\n')).toMatch(/lacks BLMOVE,.*refuses PSUBSCRIBE/su);
});
