import { expect, test } from '@jest/globals';
import { decodeMeta, encodeMeta } from '../../../src/protocol/result-meta.ts';
import { readSignatureParts } from '../../../src/protocol/signature.ts';
import { buildTaskMessage } from '../../../src/protocol/task-publish.ts';
import { idString, idToWrite, receivedId } from '../../../src/protocol/typed-ids.ts';
import { Uuid } from '../../../src/protocol/values/typed-values.ts';

const TEXT = '12345678-1234-5678-1234-567812345678';
const JSON_OF_IT = '{"__type__": "uuid", "__value__": {"hex": "12345678123456781234567812345678"}}';
const record = { taskId: TEXT, state: 'SUCCESS', result: 3 };

test('a task id is written back in the type in which it was received: string or UUID', () => {
  expect(idString(new Uuid(TEXT))).toBe(TEXT);
  expect(encodeMeta(record)).toContain(`"task_id": "${TEXT}"}`);

  expect([receivedId(new Uuid(TEXT)), receivedId('other'), receivedId(5)]).toEqual([TEXT, 'other', 5]);
  const stored = encodeMeta(record);
  expect(stored).toContain(`"task_id": ${JSON_OF_IT}}`);
  expect(decodeMeta(stored).taskId).toBe(TEXT);
  // A retry keeps the type too.
  const { headers, properties } = buildTaskMessage({ id: TEXT, task: 't', origin: 'o' });
  expect([headers['id'], properties['correlation_id'], headers['root_id']]).toEqual([
    new Uuid(TEXT),
    new Uuid(TEXT),
    TEXT,
  ]);
  expect(idToWrite('other')).toBe('other');
});

test("a UUID task_id in a signature's options is read as a string", () => {
  const { options } = readSignatureParts({ task: 't', options: { task_id: new Uuid(TEXT), queue: 'q' } });
  expect(options).toEqual({ task_id: TEXT, queue: 'q' });
});

test('the cache of UUID-typed ids evicts its oldest entries', () => {
  const first = new Uuid('0'.repeat(32));
  receivedId(first);
  for (let n = 1; n <= 100_000; n++) receivedId(new Uuid(n.toString(16).padStart(32, '0')));
  expect(idToWrite(first.toString())).toBe(first.toString());
  expect(idToWrite('00000000-0000-0000-0000-0000000186a0')).toBeInstanceOf(Uuid);
});
