/** The error of a local broker that was never reached names the variables to set, if REDIS_URL names another Redis. */
import { expect, jest, test } from '@jest/globals';
import { brokerSettings } from '../../../src/broker/base/settings.ts';
import { resolveConfig, type ConfigSources } from '../../../src/config/config.ts';
import { openRedis } from '../../../src/redis/connection/connection.ts';
import { autoClose, onCleanup } from '../../support/fixture.ts';
import { freePort, startServer } from '../../support/redis.ts';

const OTHER = { REDIS_URL: 'redis://cache.invalid:6379/0' };

/** Returns the error of one attempt to connect to the broker, or undefined if it succeeds. */
async function connectionError(env: NodeJS.ProcessEnv, sources: ConfigSources): Promise<string | undefined> {
  const replaced = jest.replaceProperty(process, 'env', env);
  onCleanup(() => replaced.restore());
  const explicit = { broker_connection_retry_on_startup: false, ...sources.explicit };
  const { target, connection } = brokerSettings(resolveConfig({ ...sources, explicit, env }), 'read');
  const redis = autoClose(openRedis(target, connection));
  return redis.connect().then(
    () => undefined,
    (error: unknown) => (error as Error).message,
  );
}

const closedPortUrl = async (): Promise<string> => `redis://127.0.0.1:${await freePort()}/0`;

test.each([
  ['broker_url', OTHER, /REDIS_URL names another Redis, but broker_url \(the app\).* set CELERY_BROKER_URL, /u],
  ['broker_url', { REDIS_HOST: 'cache.invalid' }, /REDIS_HOST or its like names .* set CELERY_BROKER_URL, /u],
  ['broker_read_url', OTHER, /set CELERY_BROKER_READ_URL, /u],
])('the error of an unreached local %s names its variable, with %j', async (name, env, advice) => {
  expect(await connectionError(env, { explicit: { [name]: await closedPortUrl() } })).toMatch(advice);
});

test.each<[string, (url: string) => [NodeJS.ProcessEnv, ConfigSources]]>([
  ['no variable names a Redis', (url) => [{}, { module: { broker_url: url } }]],
  [
    'REDIS_URL names the same Redis',
    (url) => [{ REDIS_URL: url.replace(/0$/u, '5') }, { module: { broker_url: url } }],
  ],
  ['REDIS_URL chose the broker', (url) => [{ REDIS_URL: url }, {}]],
  ['CELERY_BROKER_URL chose the broker', (url) => [{ ...OTHER, CELERY_BROKER_URL: url }, {}]],
  ['an option chose the broker', (url) => [OTHER, { cli: { broker_url: url } }]],
  [
    "REDIS_HOST has another library's format",
    (url) => [{ REDIS_HOST: 'cache.invalid:6379' }, { module: { broker_url: url, result_backend: url } }],
  ],
])('the error has no such advice if %s', async (_case, sourcesFor) => {
  expect(await connectionError(...sourcesFor(await closedPortUrl()))).toMatch(/nothing listens there \([^)]*\)$/u);
});

test('a broker that rejects the login, or that another connection has reached, gets no such advice', async () => {
  const server = await startServer();
  const wrongLogin = { module: { broker_url: server.url.replace('//', '//nobody:made-up@') } };
  const rejected = await connectionError(OTHER, wrongLogin);
  expect(rejected).toContain('password is wrong');
  expect(rejected).not.toContain('REDIS_URL');

  const sources = { module: { broker_url: server.url } };
  expect(await connectionError(OTHER, sources)).toBeUndefined();
  await server.kill();
  expect(await connectionError(OTHER, sources)).toMatch(/nothing listens there \([^)]*\)$/u);
});
