/** An unknown setting is logged when the app gets it, and thrown when the settings are first used. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

afterEach(() => void jest.restoreAllMocks());

function construct(settings: object): { app: Celeriac; lines: string[] } {
  const lines: string[] = [];
  jest.spyOn(Celeriac.prototype, 'logger', 'get').mockReturnValue(keepingLogger(lines));
  return { app: new Celeriac('shop', settings), lines };
}

test.each([
  ['taskAckLate', 'taskAcksLate'],
  ['redisUrl', 'brokerUrl'],
  ['redis_url', 'broker_url'],
  ['connection', 'brokerUrl'],
  ['backendUrl', 'resultBackend'],
])('the constructor warns of %s and suggests %s, and the first use throws', (name, meant) => {
  const { app, lines } = construct({ [name]: 'redis://:secret@localhost:1' });
  const problem = `the app: unknown setting "${name}", did you mean "${meant}"?`;
  expect(lines).toEqual([`WARNING The first use of the settings will fail: ${problem}`]);
  expect(() => app.config).toThrow(problem);
});

test('the constructor is silent about names that are accepted or ignored, and reads no getter', () => {
  const { lines } = construct({
    DEBUG: true,
    CELERYD_CONCURRENCY: 2,
    redisUrl: undefined,
    get brokerUrl(): string {
      throw new Error('read too early');
    },
  });
  expect(lines).toEqual([]);
});

test('configFromObject warns of a likely typo, but not of a name that a shared file may have', () => {
  const { app, lines } = construct({});
  app.configFromObject({ shop_currency: 'EUR' });
  expect(lines).toEqual([]);
  app.configFromObject({ task_ack_late: true });
  expect(lines).toEqual([expect.stringContaining('will fail: the settings module: unknown setting "task_ack_late"')]);
});
