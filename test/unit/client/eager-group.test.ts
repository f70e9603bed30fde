import { expect, test } from '@jest/globals';
import { Celeriac, group } from '../../../src/index.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

test('a group that ran eagerly reports its states without a result backend', async () => {
  const app = new Celeriac('test', { resultBackend: 'disabled' });
  app.configure({ logger: keepingLogger() });
  const parse = app.task('parse', (text: string) => JSON.parse(text) as unknown);
  const result = await group([parse.s('1'), parse.s('{')]).apply();
  const answers = [result.ready(), result.successful(), result.failed(), result.completedCount()];
  expect(await Promise.all(answers)).toEqual([true, false, true, 1]);
});
