/** The ACL rule for a key prefix, as docs/reference/redis-keys.md prints it, with both beats and both workers. */
import { readFileSync } from 'node:fs';
import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/app/app.ts';
import { RedBeatScheduler } from '../../../src/beat/redbeat/scheduler.ts';
import { Beat } from '../../../src/beat/service.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose } from '../../support/fixture.ts';
import { python, startPythonBeat, startPythonWorker, startWorker } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

/** Returns the arguments of `ACL SETUSER` after the user's name, with every pattern that the section lists. */
function documentedRule(): string[] {
  const page = readFileSync(new URL('../../../docs/reference/redis-keys.md', import.meta.url), 'utf8');
  const [section = ''] = /## The ACL rule.*?\n## /su.exec(page) ?? [];
  const [, rule = ''] = /^ACL SETUSER worker (.*)$/mu.exec(section) ?? [];
  const [, all = '', prefixed = ''] = /Replace `(.*?)` with `(.*?)`/u.exec(section) ?? [];
  const added = [...section.matchAll(/need[^`.]*`([~&][^`]+)`/gu)].map(([, patterns]) => patterns);
  return [rule.replace(all, prefixed), ...added].join(' ').split(' ');
}

test("the documented rule is enough for redbeat, Python's remote control and events, and a refused beat names its keys", async () => {
  const server = await startServer();
  const admin = testPort(`${server.url}/0`);
  const rule = documentedRule();
  expect(rule).not.toEqual(expect.arrayContaining([expect.stringMatching(/^[~&]\*$/u)]));
  await admin.command('ACL', 'SETUSER', 'worker', ...rule.filter((word) => !word.includes('redbeat')));
  const broker = `redis://worker:password@127.0.0.1:${server.port}/0`;
  const settings = {
    broker_transport_options: { global_keyprefix: 'shop:' },
    beat_schedule: { add: { task: 'tasks.add', schedule: 1, args: [1, 2] } },
  };
  const log: string[] = [];
  const app = autoClose(new Celeriac('shop', { ...settings, broker_url: broker, result_backend: broker }));
  app.configure({ logger: keepingLogger(log), env: {} });
  const beat = autoClose(new Beat(app, new RedBeatScheduler(app)));
  void beat.run();
  await until('the beat is refused', () => log.some((line) => line.startsWith('ERROR')));
  expect(log).toContainEqual(expect.stringMatching(/^ERROR .* redbeat::schedule .*ACL SETUSER <name> ~redbeat:\*/u));

  await admin.command('ACL', 'SETUSER', 'worker', ...rule);
  await until('the beat sends', async () => (await admin.command('LLEN', 'shop:celery')) !== 0);
  await admin.command('ACL', 'LOG', 'RESET');
  const pythonWorker = await startPythonWorker({ broker }, { settings, args: ['-P', 'solo', '-E'], hasPeers: true });
  await until('Python runs the periodic task', () => pythonWorker.output().includes(' succeeded in '));
  const nodeWorker = await startWorker({ broker }, { settings, args: ['-E'] });
  await until('both reply', async () => (await app.control.ping({ timeout: 1 })).length === 2);
  const monitor = `with app.connection() as c:
    app.events.Receiver(c, handlers={'*': lambda event: None}).capture(limit=1, timeout=50)
print(1)`;
  await python({ broker }, monitor, settings);
  await beat.stop();
  const redbeat = { ...settings, redbeat_redis_url: broker, redbeat_redis_options: {} };
  const pythonBeat = await startPythonBeat({ broker }, { settings: redbeat });
  await until("Python's beat sends", () => pythonBeat.output().includes('Sending due task'));
  expect(await Promise.all([pythonWorker.stop(), nodeWorker.stop()])).toEqual([0, 0]);
  const refusals = (await admin.command('ACL', 'LOG')) as string[][];
  // Clients try optional commands, such as CLIENT SETINFO. No key or channel may be refused.
  expect(refusals.filter((entry) => entry[entry.indexOf('reason') + 1] !== 'command')).toEqual([]);
});
