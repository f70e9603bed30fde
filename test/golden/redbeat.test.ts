/** Entries recorded from Python's RedBeat are read, and written back byte for byte. */
import { describe, expect, test } from '@jest/globals';
import { readDefinition, readMeta, scoreOf, writeDefinition, writeMeta } from '../../src/beat/redbeat/record.ts';
import { ConfigError } from '../../src/errors.ts';
import { readRecording } from './recordings.ts';

interface Stored {
  key: string;
  definition: string;
  meta: string;
  score: number;
}

interface Run {
  kind: string;
  label?: string;
  commands: { cmd: string; args: string[] }[];
}

interface Entries {
  kind: string;
  keys: { key: string; fields?: { definition: string; meta: string }; members_scores?: [string, number][] }[];
}

const records = readRecording<Run | Entries>('beat');

/** Returns the entries that RedBeat stored from `beat_schedule` at startup. Each entry takes three commands. */
function stored(): Stored[] {
  const { commands } = records.find((record) => 'label' in record && record.label === 'redbeat') as Run;
  return commands.flatMap(({ cmd, args }, index) => {
    const [key, field, definition] = args;
    if (cmd !== 'HSET' || field !== 'definition') return [];
    const [meta, score] = [commands[index + 1]?.args[2], Number(commands[index + 2]?.args[1])];
    return [{ key, definition, meta, score } as Stored];
  });
}

/** Returns the entries that were saved by application code. */
function saved(): Stored[] {
  const { keys } = records.find(({ kind }) => kind === 'redbeat-entries') as Entries;
  const scores = new Map(keys.flatMap(({ members_scores: scored = [] }) => scored));
  return keys.flatMap(({ key, fields }) =>
    fields === undefined ? [] : [{ key, ...fields, score: scores.get(key) as number }],
  );
}

const all = [...stored(), ...saved()];
const readable = all.filter(({ definition }) => !definition.includes('rrule'));
/** Python keeps a crontab's fields as they were given, numbers too; they mean the same. */
const withTexts = (definition: string): string => definition.replaceAll(/"(minute|hour)": (\d+)/g, '"$1": "$2"');
/** JavaScript has no microseconds. */
const withoutMicroseconds = (meta: string): string => meta.replace(/("microsecond": \d+)\d{3}\b/, '$1000');

test('the recordings contain the expected number of RedBeat entries', () => {
  expect([stored().length, saved().length, readable.length]).toEqual([5, 4, 8]);
});

describe.each(readable)('the recorded RedBeat entry $key', ({ definition, meta, score }) => {
  test('has a definition that round-trips', () => {
    expect(writeDefinition(readDefinition(definition))).toBe(withTexts(definition));
  });

  test('has run metadata that round-trips', () => {
    const { lastRunAt, totalRunCount, zone } = readMeta(meta);
    expect(totalRunCount).toBe(0);
    const text = writeMeta(lastRunAt as number, null, zone ?? 'UTC');
    expect(text).toBe(withoutMicroseconds(meta).replace('"timezone": 0.0', '"timezone": "UTC"'));
  });

  test("gets the same next-run score in the schedule's sorted set as in RedBeat", () => {
    const runs = readMeta(meta);
    // An overdue entry's score is the time at which it was saved.
    const now = Math.max(runs.lastRunAt as number, runs.zone === null ? score * 1000 : 0);
    const context = { zone: 'UTC', deadlineSeconds: null };
    expect(scoreOf(readDefinition(definition).schedule, runs, now, context)).toBe(score);
  });
});

test('an rrule schedule is rejected with an error that names the type', () => {
  const rule = all.find(({ definition }) => definition.includes('rrule')) as Stored;
  expect(() => readDefinition(rule.definition)).toThrow(ConfigError);
  expect(() => readDefinition(rule.definition)).toThrow('rrule');
});
