import { expect, test } from '@jest/globals';
import { maskLabelled, maskSecrets, maskUrl } from '../../../../src/util/values/masked-url.ts';
import { isSecretName } from '../../../../src/util/values/secret-names.ts';

test.each([
  ['redis://:pw@h/0', 'redis://:**@h/0'],
  ['amqp://u:p@h//', 'amqp://u:**@h//'],
  ['redis://u:p/w@h', 'redis://u:**@h'],
  ['redis://u:p@w@h', 'redis://u:**@h'],
  ['redis://u:p?w@h/1', 'redis://**@h/1'],
  ['postgres://u:pa;ss@h/db', 'postgres://u:**@h/db'],
  ['redis://u@h/1', 'redis://u@h/1'],
  ['redis://h:6379/1', 'redis://h:6379/1'],
  ['redis://h?password=x&db=1', 'redis://h?password=**&db=1'],
  ['sentinel://:a@h;sentinel://:b@i/1', 'sentinel://:**@h;sentinel://:**@i/1'],
  ['redis://u:p@a?w@h/1', 'redis://**@h/1'],
  ['postgres://h/db?password=p@ss', 'postgres://h/db?password=**'],
  ['postgres://h/db?user=ann@h&password=x', 'postgres://**@h&password=**'],
  ['mysql://u@h/db?passwd=x', 'mysql://u@h/db?passwd=**'],
  ['https://h/?api_key=x&page=2', 'https://h/?api_key=**&page=2'],
  ['https://h/?pwd=x&jwt=y&author=ann', 'https://h/?pwd=**&jwt=**&author=ann'],
  ['rediss://h/?ssl_keyfile=k.pem&keyfile_password=x', 'rediss://h/?ssl_keyfile=k.pem&keyfile_password=**'],
  ['no url: at all@', 'no url: at all@'],
])('maskUrl turns %s into %s', (url, masked) => expect(maskUrl(url)).toBe(masked));

test.each([
  'redis_password',
  'api_key',
  'apiKey',
  'Authorization',
  'Cookie',
  'security_key_password',
  'AUTH_TOKEN',
  'credential_provider',
  'stripe.api',
  'pwd',
  'sessionId',
  'keyfile_password',
])('a value named %s is treated as a secret', (name) => {
  expect(isSecretName(name)).toBe(true);
});

test.each([
  'global_keyprefix',
  'task_default_routing_key',
  'unacked_index_key',
  'ssl_keyfile',
  'socket_keepalive',
  'broker_url',
  'rapid_refresh',
  'celeriac_manager_jwt_issuer',
  'celeriac_manager_jwt_role_claim',
])('a value named %s is not treated as a secret', (name) => {
  expect(isSecretName(name)).toBe(false);
});

test('maskSecrets masks nested secrets without changing its input', () => {
  const value = {
    broker_url: ['redis://:a@h'],
    broker_transport_options: { sentinel_kwargs: { password: 'b', socket_timeout: 1 } },
    redis_password: null,
  };
  expect(maskSecrets(value)).toEqual({
    broker_url: ['redis://:**@h'],
    broker_transport_options: { sentinel_kwargs: { password: '********', socket_timeout: 1 } },
    redis_password: null,
  });
  expect(value.broker_url[0]).toBe('redis://:a@h');
});

test('maskSecrets does not recurse forever on circular values', () => {
  const loop: Record<string, unknown> = {};
  loop.self = loop;
  expect(() => maskSecrets(loop)).not.toThrow();
});

test('maskSecrets masks what instances contain, and leaves those without secrets as they are', () => {
  class Login {
    user = 'ann';
    password = 'hunter2';
  }
  const harmless = [new Date(0), /^mail\./u, new Map([['size', 1]]), new URL('https://example.com/')];
  const secret = [
    new URL('https://ann:hunter2@example.com/'),
    new Map([['token', 'hunter2']]),
    new Set(['redis://:hunter2@h']),
    new Login(),
  ];
  expect(maskSecrets(secret)).toEqual([
    'https://ann:**@example.com/',
    { token: '********' },
    ['redis://:**@h'],
    { user: 'ann', password: '********' },
  ]);
  for (const value of harmless) expect(maskSecrets(value)).toBe(value);
});

test('maskLabelled masks pairs, connection strings and JSON texts', () => {
  const args = ['host=db password=a', [['Authorization', 'Basic b']], '{"api_key": "c", "user": "ann"}', ['bob', 7]];
  expect(maskLabelled({ args }, [])).toEqual({
    args: ['host=db password=**', [['Authorization', '**']], '{"api_key": **, "user": "ann"}', ['bob', 7]],
  });
});
