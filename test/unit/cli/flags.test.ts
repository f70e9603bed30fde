/** Each command line option that the settings table names exists, and sets that setting. */
import { expect, test } from '@jest/globals';
import { workerCommand } from '../../../src/cli/commands/worker.ts';
import { settingsOf } from '../../../src/cli/worker/worker-settings.ts';
import { SETTING_NAMES, SETTINGS, type Row } from '../../../src/config/table.ts';

const flags = SETTING_NAMES.flatMap((name) => {
  const { flag }: Row<unknown> = SETTINGS[name];
  const [, long] = /^worker (?:-\w, )?(--[\w-]+)$/u.exec(flag ?? '') ?? [];
  return long === undefined ? [] : [[name, long] as const];
});

test('the settings table names more than 15 worker flags', () => {
  expect(flags.length).toBeGreaterThan(15);
});

test.each(flags)('the setting %s is set by the flag %s', (name, long) => {
  const option = workerCommand().options.find((candidate) => candidate.long === long);
  if (option === undefined) throw new Error(`worker has no option ${long}`);
  const attribute = option.attributeName();
  const { given, set } = SPECIAL[attribute] ?? { given: 'given', set: 'given' };
  expect(settingsOf({ [attribute]: given }, [])[name]).toBe(set);
});

/** Options whose parsed value differs from the setting's value. */
const SPECIAL: Readonly<Record<string, { given: unknown; set: string }>> = {
  umask: { given: 18, set: '022' },
  autoscale: { given: { max: 'given', min: 'given' }, set: 'given' },
};
