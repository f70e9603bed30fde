/** Measures what sending the calls of the realistic traffic costs the sender, beside BullMQ and Celery. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { workers } from '../places.mjs';
import { cleanEnv } from '../process-tree.mjs';
import { releaseRoot } from '../release.mjs';
import { realistic } from '../traffic/realistic.mjs';

export const SENDING = { id: 'sending', label: 'sending realistic arguments' };

const DEADLINE_MS = 120_000;
const inNode = (folder, library) => () => [process.execPath, join(folder, 'send.mjs'), library];
const CELERY_MODES = { single: 'delay, one by one', bulk: 'group of 1,000' };
const OUR_MODES = { ...CELERY_MODES, concurrent: 'delay, 100 at once' };

/** By the id of the contender that they belong to. */
const LIBRARIES = {
  celeriac: { name: 'celeriac', modes: OUR_MODES, command: inNode(workers, 'celeriac') },
  previous: {
    name: 'previous release',
    modes: OUR_MODES,
    command: inNode(join(releaseRoot, 'scripts', 'bench', 'workers'), 'celeriac'),
  },
  bullmq: {
    name: 'BullMQ',
    modes: { single: 'add, one by one', concurrent: 'add, 100 at once', bulk: 'addBulk of 1,000' },
    command: inNode(workers, 'bullmq'),
  },
  'celery-prefork': { name: 'Celery', modes: CELERY_MODES, command: (python) => [python, join(workers, 'send.py')] },
};

export function sendersOf(contenders) {
  return ['single', 'concurrent', 'bulk'].flatMap((mode) =>
    contenders.flatMap(({ id, pace, workload }) => {
      const { name, modes, command } = LIBRARIES[id] ?? {};
      if (modes?.[mode] === undefined) return [];
      const list = workload === 'bullmq' ? 'bull:bench:wait' : 'celery';
      return { id: `${id}:${mode}`, label: `${name} ${modes[mode]}`, mode, pace, list, command };
    }),
  );
}

/** The sender sends `count` tasks to warm up, and as many for the measurement. */
export async function takeSendingTurn({ mode, pace, list, command }, { server, python }, { tasks }) {
  const count = Math.ceil((tasks * pace) / 2000) * 1000;
  const [file, ...args] = [...command(python), mode, server.brokerUrl, String(count)];
  await server.flush();
  const running = promisify(execFile)(file, args, { env: cleanEnv(), timeout: DEADLINE_MS });
  running.child.stdin.on('error', () => undefined).end(JSON.stringify(realistic.calls));
  const { seconds, cpuMicroseconds } = JSON.parse((await running).stdout);
  const redis = server.connect(0);
  const queued = await redis.llen(list).finally(() => redis.disconnect());
  const wrong = queued === 2 * count ? undefined : `${queued} of ${2 * count} tasks are queued`;
  return { tasks: count, tasksPerSecond: count / seconds, cpuMicroseconds: cpuMicroseconds / count, wrong };
}
