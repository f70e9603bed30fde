/** Schedules accept the same input as Celery's, and are due at the same times. */
import { describe, expect, test } from '@jest/globals';
import { expandField, type FieldName } from '../../src/beat/schedules/crontab-fields.ts';
import { crontab } from '../../src/beat/schedules/crontab.ts';
import { schedule } from '../../src/beat/schedules/interval.ts';
import type { Due, Schedule } from '../../src/beat/schedules/schedule.ts';
import { solar, type SolarEvent } from '../../src/beat/schedules/solar.ts';
import { ConfigError } from '../../src/errors.ts';
import { readRecording } from './recordings.ts';

interface DueCase {
  kind: string;
  spec: { type: 'crontab'; args: object } | { type: 'interval'; every: number; relative?: boolean };
  timezone: string;
  conf?: { beat_cron_starting_deadline?: number | null };
  last_run_at: string;
  now: string;
  error?: string;
  due: boolean;
  next_seconds: number;
}

interface FieldCase {
  kind: string;
  field: FieldName;
  value: string | number;
  expanded?: number[];
}

interface LineCase {
  kind: string;
  value: string;
  str?: string;
}

/** Of suns() in test/support/python/schedule_cases.py. */
interface SolarCase {
  text: string;
  definition: { event: SolarEvent; lat: number; lon: number };
  lastRunAt: number;
  now: number;
  answer: Due;
}

const ofKind = <T extends { kind: string }>(kind: string): T[] =>
  readRecording<T>('beat').filter((record) => record.kind === kind);

test('the recording has what is tested here', () => {
  expect(['is_due', 'crontab-expand', 'crontab-from-string'].map((kind) => ofKind(kind).length)).toEqual([99, 40, 4]);
});

/** In the hour that clocks repeat Celery pauses, or sends without end: see crontab.ts. */
const REPEATED_HOUR = [
  'Europe/Paris 2026-10-25T00:30:00+00:00 2026-10-25T00:40:00+00:00',
  'Europe/Paris 2026-10-25T01:00:00+00:00 2026-10-25T01:10:00+00:00',
];

describe('is_due', () => {
  const make = (spec: DueCase['spec']): Schedule =>
    spec.type === 'crontab' ? crontab(spec.args) : schedule(spec.every, { relative: spec.relative ?? false });

  test.each(ofKind<DueCase>('is_due'))(
    '$spec in $timezone, last run $last_run_at, now $now',
    ({ spec, timezone, conf, last_run_at, now, error, due, next_seconds }) => {
      if (error !== undefined) {
        expect(() => make(spec)).toThrow(ConfigError);
        return;
      }
      const context = { zone: timezone, deadlineSeconds: conf?.beat_cron_starting_deadline ?? null };
      const isOurs = spec.type === 'crontab' && REPEATED_HOUR.includes(`${timezone} ${last_run_at} ${now}`);
      expect(make(spec).isDue(Date.parse(last_run_at), Date.parse(now), context)).toEqual(
        isOurs ? { isDue: false, nextSeconds: 1200 } : { isDue: due, nextSeconds: next_seconds },
      );
    },
  );
});

test.each(readRecording<SolarCase>('solar'))('$text is due when Celery says so', (each) => {
  const { event, lat, lon } = each.definition;
  const schedule = solar(event, lat, lon);
  expect(String(schedule)).toBe(each.text);
  const { isDue, nextSeconds } = schedule.isDue(each.lastRunAt, each.now, { zone: 'UTC', deadlineSeconds: null });
  expect(isDue).toBe(each.answer.isDue);
  expect(Math.abs(nextSeconds - each.answer.nextSeconds)).toBeLessThan(5);
});

test.each(ofKind<FieldCase>('crontab-expand'))('$field "$value"', ({ field, value, expanded }) => {
  const expand = (): readonly number[] => expandField(field, String(value));
  if (expanded === undefined) expect(expand).toThrow(ConfigError);
  else expect(expand()).toEqual(expanded);
});

test.each(ofKind<LineCase>('crontab-from-string'))('the line "$value"', ({ value, str }) => {
  if (str === undefined) expect(() => crontab.fromString(value)).toThrow(ConfigError);
  else expect(String(crontab.fromString(value))).toBe(str);
});
