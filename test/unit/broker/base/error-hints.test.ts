import { expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { explainWithKey } from '../../../../src/broker/base/error-hints.ts';
import { RedisReplyError } from '../../../../src/errors.ts';
import type { RedisCommand, RedisPort } from '../../../../src/redis/base/port.ts';
import { admissionKeys } from '../../../../src/features/admission/keys.ts';

const keys = new BrokerKeys({ globalKeyprefix: 'p:' });

/** Returns the hint for a WRONGTYPE error on a server that has only these keys, all of them strings. */
function explain(...strings: string[]): Promise<string> {
  const pipeline = async (commands: readonly RedisCommand[]): Promise<unknown[]> =>
    commands.map(([, key]) => (strings.includes(String(key)) ? 'string' : 'none'));
  return explainWithKey(new RedisReplyError('WRONGTYPE', 'WRONGTYPE ...'), keys, { pipeline } as RedisPort);
}

test('the WRONGTYPE hint names the conflicting key and suggests a fix', async () => {
  expect(await explain('p:unacked_index')).toBe(
    'WRONGTYPE .... "p:unacked_index" is used for something else: choose other keys by broker_transport_options (unacked_key, unacked_index_key), or choose another database',
  );
  expect(await explain('p:celeriac:members')).toMatch(
    /"p:celeriac:members" is used .* rename or delete what is there/u,
  );
});

test('the WRONGTYPE hint does not name keys that have no conflict', async () => {
  expect(await explain('p:something')).not.toContain('unacked');
});

test.each(['limits', 'permitOwners', 'uniques'] as const)(
  'the WRONGTYPE hint names the Redis key for %s if that key has the wrong type',
  async (name) => {
    const key = admissionKeys[name](keys);
    expect(await explain(key)).toContain(`"${key}" is used for something else`);
  },
);

test('the WRONGTYPE hint gives general advice if Redis does not report the types of the keys', async () => {
  const redis = { pipeline: () => Promise.reject(new Error('the connection is lost')) } as unknown as RedisPort;
  expect(await explainWithKey(new RedisReplyError('WRONGTYPE', 'WRONGTYPE ...'), keys, redis)).toMatch(
    /^WRONGTYPE .* One of the keys that celeriac and kombu share, or of "p:celeriac:\*", is used for something else/u,
  );
});
