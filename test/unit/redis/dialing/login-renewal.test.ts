import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import type { CredentialProvider } from '../../../../src/config/kinds.ts';
import { credentialSource, currentCredentials } from '../../../../src/redis/address/credentials.ts';
import { onBackgroundError } from '../../../../src/redis/base/background-errors.ts';
import { renewLogin } from '../../../../src/redis/dialing/login-renewal.ts';

const cleanups: (() => void)[] = [];
let warnings: string[];

beforeEach(() => {
  jest.useFakeTimers();
  warnings = [];
});
afterEach(() => {
  for (const cleanUp of cleanups.splice(0)) cleanUp();
  jest.useRealTimers();
  jest.restoreAllMocks();
});

/** Logs in, and returns the seconds at which the provider is called. A subscriber starts anew with each password. */
async function logIn(setting: string, provider: CredentialProvider, isSubscriber = false): Promise<number[]> {
  cleanups.push(onBackgroundError((text) => warnings.push(text)));
  const calls: number[] = [];
  const startMs = Date.now();
  const source = credentialSource(() => (calls.push((Date.now() - startMs) / 1000), provider()), setting, null, null);
  const connect = async (): Promise<void> => {
    const stop = renewLogin({ source, credentials: await currentCredentials(source) }, 'redis://host', async () => {
      if (!isSubscriber) return;
      stop();
      await connect();
    });
    cleanups.push(stop);
  };
  await connect();
  return calls;
}

const BACKOFF = [0, 1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 812];

test('credentials with expiresAt in seconds cause a warning, and renewal attempts back off to the usual interval', async () => {
  const calls = await logIn('seconds', () => ({ password: 'token', expiresAt: Date.now() / 1000 + 3600 }));
  expect(warnings).toEqual([expect.stringMatching(/^seconds gave .* expired: expiresAt looks like seconds/)]);
  await jest.advanceTimersByTimeAsync(900_000);
  expect(calls).toEqual(BACKOFF);
});

test('a subscriber that keeps getting expired passwords reconnects with growing delays', async () => {
  const calls = await logIn('subscriber', () => ({ password: `token${Date.now()}`, expiresAt: Date.now() }), true);
  await jest.advanceTimersByTimeAsync(900_000);
  expect([...new Set(calls)]).toEqual(BACKOFF);
  expect(warnings[0]).toContain('expiresAt is in the past');
});

test('the backoff between credential renewals ends once valid credentials arrive', async () => {
  let lifeMs = -1;
  const calls = await logIn('late', () => ({ password: 'token', expiresAt: Date.now() + lifeMs }));
  await jest.advanceTimersByTimeAsync(20_000);
  lifeMs = 10_000;
  await jest.advanceTimersByTimeAsync(18_000);
  lifeMs = -1;
  await jest.advanceTimersByTimeAsync(7_000);
  expect(calls.slice(5)).toEqual([16, 32, 37, 42, 43, 44]);
});

test('expired credentials cause one Node.js process warning in a program that has no logger for background errors', async () => {
  const emitWarning = jest.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  const source = credentialSource(() => ({ password: 'token', expiresAt: 1 }), 'client', null, null);
  await currentCredentials(source);
  await currentCredentials(source);
  expect(emitWarning.mock.calls).toEqual([[expect.stringContaining('expiresAt'), 'CeleriacWarning']]);
});
