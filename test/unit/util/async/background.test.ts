import { expect, test } from '@jest/globals';
import { Background } from '../../../../src/util/async/background.ts';

test('a rejection is reported with its name, and idle() also waits for the work that the report starts', async () => {
  const events: unknown[] = [];
  const background = new Background((what, error) => {
    events.push([what, error]);
    background.run(
      'cleanup',
      new Promise(setImmediate).then(() => events.push('cleaned up')),
    );
  });
  const error = new Error('refused');
  background.run('ack', Promise.reject(error));
  await background.idle();
  expect(events).toEqual([['ack', error], 'cleaned up']);
});
