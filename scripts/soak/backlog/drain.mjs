/** Drains one backlog with one worker, from a Redis that is 90% full and also stores the results. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Rig } from './rig.mjs';

const FILLING = 0.9;
const BALLAST = 'x'.repeat(60_000);
const SAMPLE_MS = 250;

const backlogOf = (task) => async (rig, size) => {
  await rig.send(task, size);
  return { tasks: size };
};

/** Each kind sends about `size` kB. It returns how many `tasks` must run, and how many `foreign` messages must stay. */
export const KINDS = {
  plain: backlogOf('plain'),
  'late acks': backlogOf('late'),
  limited: backlogOf('limited'),
  ordered: backlogOf('ordered'),
  async ETA(rig, size) {
    // This leaves time to send the messages and to park them.
    const dueAt = Date.now() + 3000 + size / 5;
    await rig.send('plain', size, { eta: new Date(dueAt) });
    return { tasks: size, dueAt };
  },
  async 'behind Python'(rig, size) {
    const tasks = Math.ceil(size / 4);
    // A worker stores this when a peer reports its tasks.
    await rig.broker.zadd('celeriac:tasks:celery', Date.now() / 1000 + 3600, 'python.task');
    await rig.send('python.task', size - tasks);
    await rig.send('plain', tasks);
    return { tasks, foreign: size - tasks };
  },
  async 'large messages'(rig, size) {
    const tasks = Math.ceil(size / 600);
    await rig.send('plain', tasks, { text: 'z'.repeat(450_000) });
    return { tasks };
  },
};

/** Returns the measurements. Throws if no task ends for a minute, if one fails, or if a message is lost or left over. */
export async function drain({ server, kind, size, maxMemory }) {
  const rig = new Rig(server);
  const { broker, backend } = rig;
  try {
    const { tasks, foreign = 0, dueAt = 0 } = await KINDS[kind](rig, size);
    for (let i = 0; (await rig.usedBytes()) < maxMemory * FILLING; i += 1) await broker.set(`ballast:${i}`, BALLAST);
    await broker.config('SET', 'maxmemory', maxMemory);
    await broker.config('SET', 'slowlog-log-slower-than', 1000);
    await broker.slowlog('RESET');

    await rig.startWorker();
    const startedAt = Math.max(Date.now(), dueAt);
    const peaks = new Peaks(rig);
    for (let done = 0; done < tasks; done = await backend.dbsize()) {
      await sleep(10);
      await rig.until(`${kind}: result ${done + 1} of ${tasks}`, async () => {
        await peaks.sample();
        return (await backend.dbsize()) > done;
      });
    }
    const msPerTask = (Date.now() - startedAt) / tasks;
    await peaks.sample(0);

    const isDrained = async () => (await broker.hlen('unacked')) === 0 && (await broker.llen('celery')) === foreign;
    await rig.until(`${kind}: ${foreign} messages to remain`, isDrained);
    const succeeded = await countSuccesses(backend);
    if (succeeded !== tasks) throw new Error(`${kind}: ${succeeded} of ${tasks} tasks succeeded`);
    return { succeeded, msPerTask, peaks };
  } finally {
    await rig.close();
  }
}

class Peaks {
  callMs = 0;
  redisBytes = 0;
  workerMebibytes = 0;
  #rig;
  #sampledAt = 0;

  constructor(rig) {
    this.#rig = rig;
  }

  /** @param everyMs - the interval of the samples that would otherwise slow the drain */
  async sample(everyMs = SAMPLE_MS) {
    const { broker, worker } = this.#rig;
    this.redisBytes = Math.max(this.redisBytes, await this.#rig.usedBytes());
    if (Date.now() - this.#sampledAt < everyMs) return;
    this.#sampledAt = Date.now();
    this.workerMebibytes = Math.max(this.workerMebibytes, worker.anonymousMebibytes());
    const [[, calls]] = await broker.pipeline().slowlog('GET', 128).slowlog('RESET').exec();
    this.callMs = Math.max(this.callMs, ...calls.map((call) => call[2] / 1000));
  }
}

async function countSuccesses(backend) {
  const keys = await backend.keys('celery-task-meta-*');
  let count = 0;
  while (keys.length > 0)
    count += (await backend.mget(keys.splice(0, 1000))).filter((meta) => JSON.parse(meta).status === 'SUCCESS').length;
  return count;
}
