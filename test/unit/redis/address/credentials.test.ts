/** A credential provider stays in its thread, and serves other threads. A second copy of the module stands for one. */
import { beforeAll, expect, jest, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as main from '../../../../src/redis/address/credentials.ts';
import { tempFolder } from '../../../support/fixture.ts';

let thread: typeof main;

beforeAll(async () => {
  jest.resetModules();
  thread = await import('../../../../src/redis/address/credentials.ts');
});

const sourceOf = (provider: () => string | Promise<string>): main.CredentialSource =>
  main.credentialSource(provider, 'celeriac_broker_credentials', 'worker', undefined);

test("another thread gets the provider's error if it has no earlier credentials", async () => {
  const source = sourceOf(() => Promise.reject(new Error('the vault is sealed')));
  await expect(thread.currentCredentials(source)).rejects.toThrow(
    'celeriac_broker_credentials gave no credentials: the vault is sealed',
  );
});

test('another thread uses its last credentials while the provider fails', async () => {
  const provider = jest.fn<() => Promise<string>>();
  provider.mockResolvedValueOnce('first').mockRejectedValue(new Error('the vault is sealed'));
  const source = sourceOf(provider);
  const first = { username: 'worker', password: 'first', expiresAtMs: null };
  expect(await thread.currentCredentials(source)).toEqual(first);
  expect(await thread.currentCredentials(source)).toEqual(first);
  expect(provider).toHaveBeenCalledTimes(2);
});

test('a password file that is not valid UTF-8 is refused, instead of giving another password', async () => {
  const file = join(tempFolder(), 'password');
  writeFileSync(file, 'café', 'latin1');
  const source = main.credentialSource(file, 'celeriac_broker_credentials', 'worker', undefined);
  await expect(main.currentCredentials(source)).rejects.toThrow('line 1: this is not valid UTF-8');
});
