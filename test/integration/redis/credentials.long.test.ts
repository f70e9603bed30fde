/** Credentials from a file or a function, on a server whose password changes. */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { inspect } from 'node:util';
import type { CredentialProvider } from '../../../src/config/kinds.ts';
import { Celeriac } from '../../../src/index.ts';
import { openRedis } from '../../../src/redis/connection/connection.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { openSubscriber } from '../../../src/redis/connection/subscriber.ts';
import { onBackgroundError } from '../../../src/redis/base/background-errors.ts';
import { parseRedisTarget, type RedisTarget } from '../../../src/redis/address/url.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, onCleanup } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { startServer, type TestServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

let server: TestServer;
let admin: RedisPort;
let file: string;
let url: string;

beforeAll(async () => {
  server = await startServer();
  admin = testPort(server.url);
  file = join(server.directory, 'token');
  url = `redis://one@127.0.0.1:${server.port}/1`;
});
beforeEach(async () => {
  for (const user of ['one', 'two'])
    await admin.command('ACL', 'SETUSER', user, 'reset', 'on', `>${user}-secret`, '~*', '&*', '+@all');
});

function write(text: string | Buffer): void {
  writeFileSync(`${file}.new`, text);
  renameSync(`${file}.new`, file);
}

/** Replaces the password. Both are valid for a moment, as with real tokens. */
async function rotate(old: string, next: string): Promise<void> {
  await admin.command('ACL', 'SETUSER', 'one', `>${next}`);
  write(next);
  await admin.command('ACL', 'SETUSER', 'one', `<${old}`);
}

const targetWith = (from: CredentialProvider | string, transportOptions = {}): RedisTarget =>
  parseRedisTarget(url, { credentials: { setting: 'celeriac_broker_credentials', from }, transportOptions });

function open(target: RedisTarget): RedisPort {
  const port = openRedis(target, { retryOnConnect: false });
  onCleanup(() => port.destroy());
  return port;
}

test('when the credentials file changes, a connection authenticates again and a subscriber reconnects', async () => {
  write('one-secret\n');
  const target = targetWith(file, { reauth_check_interval: 0.05 });
  const [port, subscriber] = [open(target), openSubscriber(target)];
  onCleanup(() => subscriber.destroy());
  await subscriber.subscribe('news');
  const id = await port.command('CLIENT', 'ID');
  expect(await port.command('CLIENT', 'INFO')).toMatch(/db=1 .*user=one/);
  write('{"username": "two", "password": "two-secret"}');
  await until('the new login', async () => (await port.command('ACL', 'WHOAMI')) === 'two');
  expect(await port.command('CLIENT', 'ID')).toBe(id);
  await until('the subscriber', async () => / sub=1 .*user=two/.test(String(await admin.command('CLIENT', 'LIST'))));
});

test.each<[string, string | Buffer]>([
  ['a byte order mark', '\uFEFFone-secret\r\n'],
  ['blank lines', '\none-secret\n\n'],
  ["the space that Windows' echo adds", 'one-secret \r\n'],
  ['UTF-16', Buffer.from('\uFEFFone-secret\r\n', 'utf16le')],
  ['JSON and a byte order mark', '\uFEFF{"password": "one-secret"}'],
  ['JSON in big-endian UTF-16', Buffer.from('\uFEFF{"password": "one-secret"}', 'utf16le').swap16()],
  ['JSON after a comment', '// rotated daily\n{"password": "one-secret"}'],
  ['JSON and a trailing comma', '{"password": "one-secret",}'],
  ["Python's quotes", "{'username': 'one', 'password': 'one-secret', 'expiresAt': None}"],
  ['JSON with a note in Latin-1', Buffer.from('{"password": "one-secret", "note": "für uns"}', 'latin1')],
])('a credentials file with %s gives its password', async (_name, content) => {
  write(content);
  expect(await open(targetWith(file)).command('ACL', 'WHOAMI')).toBe('one');
});

test.each([
  ['```json\n{"password": "one-secret"}\n```\n', 'line 1, column 1: expected a value'],
  ['{“password”: “one-secret”}', 'line 1, column 2: expected a key; use straight quotes'],
])('the credentials file %j is refused with the place of its mistake', async (content, message) => {
  write(content);
  await expect(open(targetWith(file)).connect()).rejects.toThrow(message);
});

test.each([' spaced ', '\uFEFFmarked', 'ends\n', '{password: 1x}', "{'password': 'x'}"])(
  'the password %j is read from a file as it is, by a new connection and by an open one',
  async (password) => {
    write('{"username": "two", "password": "two-secret"}');
    const earlier = open(targetWith(file, { reauth_check_interval: 0.05 }));
    await earlier.connect();
    await admin.command('ACL', 'SETUSER', 'one', `>${password}`);
    write(`${password}\n`);
    expect(await open(targetWith(file)).command('ACL', 'WHOAMI')).toBe('one');
    await until('the new login', async () => (await earlier.command('ACL', 'WHOAMI')) === 'one');
  },
);

test('a credential provider is called again before its token expires, and a rejected token keeps the old login', async () => {
  let token = { username: 'one', password: 'one-secret' };
  const troubles: string[] = [];
  onCleanup(onBackgroundError((text) => troubles.push(text)));
  const port = open(targetWith(() => ({ ...token, expiresAt: new Date(Date.now() + 1000) })));
  await port.connect();
  token = { username: 'two', password: 'hunter2' };
  await until('the refusal', () => troubles.length > 0);
  expect(troubles).toEqual([expect.stringMatching(/keeps its old login: user name or password is wrong/)]);
  expect(await port.command('ACL', 'WHOAMI')).toBe('one');
  token = { username: 'two', password: 'two-secret' };
  await until('the new login', async () => (await port.command('ACL', 'WHOAMI')) === 'two');
});

test.each<[string, CredentialProvider | string | null, RegExp]>([
  ['a wrong password', () => 'hunter2', /user name or password is wrong/],
  [
    'a function that fails',
    () => Promise.reject(new Error('no token today')),
    /credentials gave no credentials: no token today/,
  ],
  ['a function without a password', () => ({ token: 'hunter2' }) as never, /must provide a password/],
  ['a missing file', '/nowhere/token', /celeriac_broker_credentials.*cannot read "\/nowhere\/token"/],
  ['a file with broken JSON', null, /starts like JSON but is not valid JSON/],
])('the error for %s explains the problem without showing the secret', async (_name, from, message) => {
  write('{"password": hunter2');
  const error: unknown = await open(targetWith(from ?? file))
    .connect()
    .catch((reason: unknown) => reason);
  expect(String(error)).toMatch(message);
  expect(inspect(error, { depth: 10, showHidden: true })).not.toContain('hunter2');
});

test('close does not wait for a credential provider that hangs', async () => {
  let isAsked = false;
  const port = open(targetWith(() => new Promise(() => (isAsked = true))));
  const refused = expect(port.command('PING')).rejects.toThrow(/is closed/);
  await until('the call', () => isAsked);
  await port.close();
  await refused;
});

test("a URL with Python's credential_provider requires celeriac_broker_credentials", () => {
  const shared = `${url}?credential_provider=shop.Provider`;
  expect(() => parseRedisTarget(shared)).toThrow(/set celeriac_broker_credentials/);
  expect(() => parseRedisTarget(shared, { credentials: { setting: 'ours', from: file } })).not.toThrow();
});

test.each(['prefork', 'threads'])(
  'the lease thread and the %s pool use the new token after a rotation',
  async (pool) => {
    write('one-secret');
    const module = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'production.mjs');
    const options = {
      app: module,
      args: ['-P', pool, '-c', '1'],
      env: { TOKEN_FILE: file },
      settings: { celeriac_lease_seconds: 6 },
    };
    const worker = await startWorker({ broker: url }, options);
    const app = autoClose(new Celeriac('tokens', { brokerUrl: `${server.url}/1`, resultBackend: `${server.url}/1` }));
    const sendsFromTask = async (): Promise<unknown> => {
      const id = await (await app.sendTask<string>('tasks.send', { args: [1, 2] })).get({ timeout: 60 });
      return app.asyncResult(id).get({ timeout: 60 });
    };
    await rotate('one-secret', 'next');
    expect(await sendsFromTask()).toBe(3);
    await rotate('next', 'last');
    await admin.command('CLIENT', 'KILL', 'USER', 'one');
    expect(await sendsFromTask()).toBe(3);
    const leaseEnd = (): Promise<unknown> => app.broker.command('ZRANGE', 'celeriac:members', 0, -1, 'WITHSCORES');
    const before = String(await leaseEnd());
    await until('a renewal', async () => String(await leaseEnd()) !== before);
    expect(await worker.stop()).toBe(0);
    expect(worker.output()).not.toContain('lease thread cannot connect');
  },
);
