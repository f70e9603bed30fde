/** Drains each kind of backlog at two sizes, and checks that the time per task does not grow with the size. */
import { drain, KINDS } from './drain.mjs';
import { measureSizes } from './sizes.mjs';

const SIZES = [6000, 60_000];
const MAX_MEMORY = 96 * 2 ** 20;
/** This allows for noise. A cost that is proportional to the backlog would grow tenfold. */
const MAX_GROWTH = 1.5;

/** @returns {Promise<boolean>} whether every backlog drained, at a steady time per task */
export async function soakBacklogs({ server, log, sizes = SIZES, maxMemory = MAX_MEMORY }) {
  const print = (kind, ...cells) => log.step('soak', kind.padEnd(15) + cells.map((cell) => cell.padStart(14)).join(''));
  let hasPassed = true;
  print('backlog', 'tasks', 'per task', 'longest call', 'Redis peak', 'worker peak');
  for (const kind of Object.keys(KINDS)) {
    try {
      const times = [];
      for (const size of sizes) {
        const { succeeded, msPerTask, peaks } = await drain({ server, kind, size, maxMemory });
        times.push(msPerTask);
        print(
          kind,
          String(succeeded),
          `${msPerTask.toFixed(3)} ms`,
          peaks.callMs === 0 ? '< 1 ms' : `${peaks.callMs.toFixed(0)} ms`,
          `${(peaks.redisBytes / 2 ** 20).toFixed(0)} MiB ${((100 * peaks.redisBytes) / maxMemory).toFixed(0)}%`,
          `${peaks.workerMebibytes.toFixed(0)} MiB`,
        );
      }
      const growth = times.at(-1) / times[0];
      if (growth > MAX_GROWTH) throw new Error(`${kind}: the time per task grew ${growth.toFixed(1)} times`);
    } catch (error) {
      hasPassed = false;
      log.step('soak', `FAILED ${error.message}`);
    }
  }
  await measureSizes({ server, log });
  return hasPassed;
}
