import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../../src/app/app.ts';
import { COMMANDS } from '../../../../src/client/control/commands.ts';
import { ConfigError } from '../../../../src/errors.ts';

test("an app can add custom inspect and control commands to Celery's", () => {
  const app = new Celeriac('commands');
  app.inspectCommand('queue_age', { alias: 'age', help: 'Age of the oldest.' }, () => 5);
  app.controlCommand('flush_cache', () => 'ok');
  const own = app.commands.infos.slice(COMMANDS.length);
  expect(own.map(({ name, kind, help }) => [name, kind, help])).toEqual([
    ['queue_age', 'inspect', 'Age of the oldest.'],
    ['flush_cache', 'control', ''],
  ]);
  expect([...app.commands.own.keys()]).toEqual(['queue_age', 'age', 'flush_cache']);
});

test.each(['ping', 'dump_active', 'no spaces', ''])('%p is rejected as the name of a custom command', (name) => {
  const app = new Celeriac('commands');
  expect(() => app.controlCommand(name, () => null)).toThrow(ConfigError);
});
