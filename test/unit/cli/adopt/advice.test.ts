/** The settings that `celeriac adopt --verify` blames for a failed check. */
import { expect, test } from '@jest/globals';
import { Advice } from '../../../../src/cli/adopt/verify/advice.ts';
import { resolveConfig } from '../../../../src/config/config.ts';

function adviceFor(ours: string[], theirs: string[]): string {
  const config = resolveConfig({ explicit: { accept_content: ours } });
  return new Advice(config, { celery: '5.7.0', settings: { accept_content: theirs }, findings: [] }).for(
    'call',
    'it failed',
  );
}

test('adopt advises changing a list setting if its items differ, but not if only their order does', () => {
  expect(adviceFor(['json'], ['pickle', 'json'])).toMatch(/^Change accept_content/u);
  expect(adviceFor(['json', 'pickle'], ['pickle', 'json'])).toMatch(/^Check /u);
});
