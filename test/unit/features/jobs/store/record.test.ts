import { expect, test } from '@jest/globals';
import { readRecord, RECORD_FIELDS, writeRecord } from '../../../../../src/features/jobs/store/format/record.ts';

const read = (hash: Readonly<Record<string, string>>) => readRecord(RECORD_FIELDS.map((name) => hash[name] ?? null));

test('a value is stored as text under the name of its field, and is read as it was written', () => {
  const waiting = { steps: [], until: null };
  const changes = { isSent: false, acksLate: true, etaMs: 1500, endedAs: 'failed', worker: 'w@h', waiting } as const;
  const hash = {
    sent: '0',
    acks_late: '1',
    eta: '1500',
    ended_as: 'failed',
    worker: 'w@h',
    waiting: '{"steps":[],"until":null}',
  };
  expect(writeRecord(changes)).toEqual(Object.entries(hash).flat());
  expect(read(hash)).toMatchObject(changes);
});

test('an absent, empty or corrupt field has its default, and a hash without any field is no record', () => {
  expect(read({ worker: '', eta: 'soon', ended_as: 'gone', waiting: '{' })).toMatchObject({
    worker: null,
    etaMs: null,
    endedAs: null,
    waiting: null,
    isSent: true,
    hasEnded: false,
  });
  expect(read({})).toBeNull();
});

test.each(['instance', 'held_at', 'ended'])('a record with the field %s has no waits', (name) => {
  expect(read({ waiting: '{"steps":[],"until":null}', [name]: '1' })?.waiting).toBeNull();
});
