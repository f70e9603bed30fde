/**
 * Repeatedly starts and kills workers and remote control clients, while one worker stays alive. Within a minute of the
 * last kill, Redis must hold nothing of theirs that would never expire.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Celeriac } from 'celeriac';
import { until } from '../bench/until.mjs';
import { projectRoot } from '../bench/places.mjs';
import { ProcessTree } from '../bench/process-tree.mjs';
import { findLeftovers } from './leftovers.mjs';

const LIMIT_SECONDS = 60;
const SIDE_BY_SIDE = 2;
const START_MS = 120_000;

/**
 * @param {{ deaths: number, together: number, calls: number }} options `deaths`: workers to kill;
 *   `together`: workers per process; `calls`: inspect calls by a client that stays alive
 * @returns {Promise<boolean>}
 */
export async function churn({ server, log, deaths, together, calls }) {
  const env = { CELERY_BROKER_URL: server.brokerUrl };
  const node = (...args) => new ProcessTree({ file: process.execPath, args, cwd: projectRoot, env });
  const living = node(
    join('dist', 'cli', 'main.js'),
    '-A',
    join(import.meta.dirname, 'memory-app.mjs'),
    'worker',
    '-n',
    'living@soak',
    '-l',
    'error',
  );
  const client = new Celeriac('soak', { brokerUrl: server.brokerUrl });
  const redis = server.connect(0);
  const inspect = client.control.inspect({ destination: ['living@soak'], timeout: 10 });
  const startedAt = performance.now();
  const seconds = () => ((performance.now() - startedAt) / 1000).toFixed(0);
  let died = 0;

  /** Every second round reuses the node names of the first, like a service that restarts. */
  const killAll = async (slot) => {
    for (let round = 0; died < deaths; round += 1) {
      const count = Math.min(together, deaths - died);
      died += count;
      const members = node(
        join(import.meta.dirname, 'members.mjs'),
        count,
        `w${slot}-${round % 2 ? round : 0}`,
        '--asking',
      );
      await until(() => members.assertAlive() ?? members.output.includes('ready'), {
        what: 'members',
        milliseconds: START_MS,
      });
      await sleep(Math.random() * 500);
      await members.stop();
    }
  };
  const ask = async () => {
    for (let call = 0; call < calls; call += 1)
      if ((await inspect.ping()) === null) throw new Error('the living worker did not answer');
  };

  try {
    await until(() => living.assertAlive() ?? inspect.ping(), { what: 'the living worker', milliseconds: START_MS });
    const slots = Array.from({ length: SIDE_BY_SIDE }, (_, slot) => killAll(slot));
    await Promise.all([ask(), ...slots]);
    log.step('soak', `${deaths} workers started and killed, ${calls} inspect calls in ${seconds()} s`);
    const overAt = performance.now();
    const look = () => findLeftovers({ send: (...words) => redis.call(...words), alive: new Set(['living@soak']) });
    log.step('soak', `left at first: ${(await look()).length}`);
    await until(async () => (await look()).length === 0, {
      what: 'nothing is left',
      milliseconds: 5 * 60_000,
      everyMs: 250,
    });
    const lasted = (performance.now() - overAt) / 1000;
    log.step('soak', `nothing is left after ${lasted.toFixed(1)} s; at most ${LIMIT_SECONDS} are allowed`);
    return lasted <= LIMIT_SECONDS;
  } catch (error) {
    log.step('soak', `${error.message}\n${living.output.slice(-2000)}`);
    return false;
  } finally {
    redis.disconnect();
    await client.close();
    await living.stop();
  }
}
