/** Failing the chord of a lost part, at the moments at which a worker or the client can die. No worker runs. */
import { beforeEach, expect, jest, test } from '@jest/globals';
import type { Chords } from '../../../src/backend/chords.ts';
import { encodeChunk } from '../../../src/features/history/chunk.ts';
import { HistoryKeys } from '../../../src/features/history/keys.ts';
import type { Change } from '../../../src/features/history/record.ts';
import { chordAwaiting, failLostPart } from '../../../src/operations/rerun/lost-part.ts';
import type { OperationsPorts } from '../../../src/operations/base/ports.ts';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';

const server = useRedis();
let app: Celeriac;
let ports: OperationsPorts;
let chords: Chords;

beforeEach(async () => {
  const url = server.freshDb();
  app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, celeriacLeaseSeconds: 1 }));
  ports = app.history.watchPorts(new AbortController().signal).operations;
  ({ chords } = await app.backend());
  await chords.setSize('group', 2);
});

const fail = (id: string): Promise<void> => failLostPart(ports, id, { groupId: 'group', bodyId: 'body' });
const finish = (taskId: string, groupIndex: number, state = 'SUCCESS'): Promise<string> =>
  chords.add({ groupId: 'group', groupIndex, taskId, state, result: 1 }, taskId);
const progress = async (): Promise<unknown[]> => [await chords.size('group'), await app.asyncResult('body').state()];

test("each header task lost with its worker is counted once, and the last one fails the chord's body", async () => {
  await Promise.all([fail('a'), fail('a')]);
  await fail('a');
  expect(await progress()).toEqual([2, 'PENDING']);
  await fail('b');
  expect(await progress()).toEqual([null, 'FAILURE']);
  expect(await chordAwaiting(ports, 'b', 'group')).toBeNull();
});

test("a chord's lost header task is not counted again if its worker has already counted its failure", async () => {
  await finish('a', 0, 'FAILURE');
  await fail('a');
  expect(await progress()).toEqual([2, 'PENDING']);
  expect(await finish('b', 1)).toBe('complete');
});

test("marking a chord's lost header task as failed can be repeated if storing the failure did not succeed", async () => {
  await finish('a', 0);
  jest.spyOn(await app.backend(), 'store').mockRejectedValueOnce(new Error('gone'));
  await expect(fail('b')).rejects.toThrow('gone');
  await fail('b');
  expect(await progress()).toEqual([null, 'FAILURE']);
});

test('chordAwaiting returns the chord of an unfinished header task, and null for a finished one', async () => {
  await finish('a', 0);
  expect([await chordAwaiting(ports, 'a', 'group'), await chordAwaiting(ports, 'b', 'group')]).toEqual([
    null,
    { groupId: 'group' },
  ]);
});

test("a workflow blames a lost part for its chord's failure, until a chord with the same ids succeeds", async () => {
  const backend = await app.backend();
  await backend.store({ taskId: 'b', state: 'SUCCESS', result: 1, groupId: 'group' });
  await finish('a', 0);
  await fail('b');
  const changes: Change[] = [['b', 'SUCCESS', Date.now(), 'w', { groupId: 'group', bodyId: 'body' }]];
  const { events } = new HistoryKeys(ports.settings.keys);
  await app.broker.command('XADD', events, '*', 'tasks', 1, 'chunk', encodeChunk({ changes }));
  const part = async () => (await app.history.workflow('b')).tasks.find(({ id }) => id === 'b');
  expect(await part()).toMatchObject({ state: 'SUCCESS', hasFailedChord: true, isBlocking: true });
  await backend.store({ taskId: 'body', state: 'SUCCESS', result: 2 });
  expect(await part()).toMatchObject({ hasFailedChord: false, isBlocking: false });
});
