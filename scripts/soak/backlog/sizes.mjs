/** Measures the memory that Redis needs for a small message in each place, and for its result. */
import { Rig } from './rig.mjs';

const COUNT = 3000;

const PLACES = {
  queued: { task: 'plain' },
  held: {
    task: 'blocked',
    args: ['-c', '1', '--prefetch-multiplier', '0'],
    count: (rig) => rig.broker.hlen('unacked'),
  },
  parked: { task: 'plain', options: { countdown: 3600 }, count: (rig) => rig.broker.zcard('celeriac:parked:celery') },
  'in a wait list': { task: 'blocked_limited', count: (rig) => rig.broker.zcard('celeriac:waiting:celery') },
  'as a result': { task: 'plain', count: (rig) => rig.backend.dbsize() },
};

export async function measureSizes({ server, log }) {
  for (const [place, { task, options, args, count }] of Object.entries(PLACES)) {
    const rig = new Rig(server);
    try {
      await rig.send(task, COUNT, options);
      const { length } = await rig.broker.lindex('celery', 0);
      if (count !== undefined) {
        await rig.startWorker(args);
        await rig.until(`all messages ${place}`, async () => (await count(rig)) >= COUNT - 1);
      }
      const bytes = (await bytesOfKeys(rig.broker)) + (await bytesOfKeys(rig.backend));
      log.step('soak', `a message of ${length} bytes, ${place}: ${Math.round(bytes / COUNT)} bytes`);
    } finally {
      await rig.close();
    }
  }
}

async function bytesOfKeys(redis) {
  const sizes = await Promise.all((await redis.keys('*')).map((key) => redis.memory('USAGE', key, 'SAMPLES', 0)));
  return sizes.reduce((sum, size) => sum + size, 0);
}
