/** Counts the commands that an idle worker sends per minute, since some hosts bill for each. Excludes those in scripts. */
import { setTimeout as sleep } from 'node:timers/promises';
import { withWorker } from '../turn.mjs';

/** The worker has run one task, and celeriac treats a queue as idle after 30 seconds. */
const REST_MS = 35_000;

/** @returns {Promise<number>} */
function count(contender, environment) {
  const command = (given) => {
    const { args, ...rest } = contender.command(given);
    return { ...rest, args: args.map((word) => word.replace('celeriac-app.mjs', 'celeriac-plain-app.mjs')) };
  };
  return withWorker({ ...contender, command }, environment, async ({ tree }) => {
    await sleep(REST_MS);
    const client = environment.server.connect(0);
    const monitor = await client.monitor();
    let commands = 0;
    monitor.on('monitor', (_time, _words, source) => (commands += source === 'lua' ? 0 : 1));
    await sleep(60_000);
    monitor.disconnect();
    client.disconnect();
    tree.assertAlive();
    return commands;
  });
}

/** @returns {Promise<Record<string, number>>} commands per minute, by contender id */
export async function measureIdleCommands(contenders, environment) {
  const figures = {};
  for (const contender of contenders.filter(({ id }) => id === 'celeriac' || id === 'celery-prefork'))
    figures[contender.id] = await count(contender, environment);
  return figures;
}
