import { expect, test } from '@jest/globals';
import { PassThrough } from 'node:stream';
import { createLogger } from '../../../src/log.ts';
import { redirectToLog } from '../../../src/log/redirect.ts';

test('redirected stdout lines get the task id, and a character split across writes stays intact', () => {
  const stream = new PassThrough();
  const undo = redirectToLog(createLogger({ format: 'json', stream }), 'warn', () => ({ task_id: 'abc' }));
  try {
    const bytes = Buffer.from('price: 5 €\n');
    process.stdout.write(bytes.subarray(0, 10));
    process.stdout.write(bytes.subarray(10));
  } finally {
    undo();
  }
  expect(JSON.parse(String(stream.read()))).toMatchObject({ message: 'price: 5 €', task_id: 'abc' });
});
