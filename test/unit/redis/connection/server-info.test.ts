import { expect, test } from '@jest/globals';
import {
  checkServer,
  evictionOf,
  evictionWarning,
  infoFields,
  readInfo,
} from '../../../../src/redis/connection/server-info.ts';

const info = (version: string, mode = 'standalone', cluster = 0): string =>
  `# Server\r\nredis_version:${version}\r\nredis_mode:${mode}\r\n# Replication\r\nrole:master\r\n# Cluster\r\ncluster_enabled:${cluster}\r\n`;
const check = (text: string) => () => checkServer(readInfo(text), 'redis://h:6379/0');

test('readInfo parses the INFO reply', () => {
  expect(readInfo(`${info('7.0.15')}\r\nrun_id:f00\r\n`)).toEqual({
    version: '7.0.15',
    mode: 'standalone',
    clusterEnabled: false,
    role: 'master',
    runId: 'f00',
    evictionPolicy: null,
  });
  expect(readInfo('')).toEqual({
    version: null,
    mode: 'unknown',
    clusterEnabled: false,
    role: 'unknown',
    runId: null,
    evictionPolicy: null,
  });
});

test.each([
  ['allkeys-lru', 1000, /waiting tasks .*allkeys-lru/],
  ['volatile-ttl', 1000, /results and unfinished chords/],
  ['allkeys-lru', 0, undefined],
  ['noeviction', 1000, undefined],
])(
  'an eviction warning is given only if Redis can evict keys: maxmemory-policy %s, maxmemory %i',
  (policy, limit, expected) => {
    const warning = evictionWarning(readInfo(`maxmemory:${limit}\r\nmaxmemory_policy:${policy}\r\n`));
    if (expected === undefined) expect(warning).toBeUndefined();
    else expect(warning).toMatch(expected);
  },
);

test.each([
  ['maxmemory:9\nmaxmemory_policy:volatile-lru', 'evicts', 'volatile-lru'],
  ['maxmemory_policy:volatile-lru', 'evicts', 'volatile-lru'],
  ['maxmemory:0\nmaxmemory_policy:volatile-lru', 'safe', null],
  ['maxmemory_policy:noeviction', 'safe', null],
  ['maxmemory:9', 'unknown', null],
  ['', 'unknown', null],
])('a field that INFO omits is not taken as safe: %j', (text, eviction, evictionPolicy) => {
  expect(evictionOf(infoFields(text))).toEqual({ eviction, evictionPolicy });
});

test.each(['6.2.0', '6.2', '6.10.1', '7.0.15', '8.2.1', '255.255.255'])(
  'the server check accepts Redis version %s',
  (version) => {
    expect(check(info(version))).not.toThrow();
  },
);

test.each(['6.0.16', '5.0.7', '3.2'])('the server check rejects Redis version %s', (version) => {
  expect(check(info(version))).toThrow(`redis://h:6379/0 is Redis ${version}; celeriac needs Redis 6.2 or newer`);
});

test('a server that does not report its version is accepted', () => expect(check('')).not.toThrow());

test('the server check accepts a Redis Cluster', () => {
  expect(check(info('7.0.0', 'cluster', 1))).not.toThrow();
});

test('the mode of Valkey 9 is read from server_mode', () => {
  const sentinel = info('7.2.4', 'sentinel').replace('redis_mode', 'server_mode');
  expect(readInfo(sentinel).mode).toBe('sentinel');
  expect(check(sentinel)).toThrow(/is a Sentinel/);
});

test('a direct connection to a Sentinel is rejected with a hint to use sentinel://', () => {
  expect(check(info('7.0.0', 'sentinel'))).toThrow(/is a Sentinel.*sentinel:\/\/host:26379.*master_name/);
});
