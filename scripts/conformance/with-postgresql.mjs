/* Celery's canvas suite with results in db+postgresql, where `celery.chord_unlock` completes the chords. */
import { startDatabase } from '../bootstrap/databases.mjs';
import { log } from '../bootstrap/log.mjs';
import { freePort } from '../bootstrap/redis/redis-process.mjs';
import { cut } from './parts.mjs';
import { runConformance } from './run.mjs';
import { baselineOf } from './suite.mjs';

/**
 * @param {import('../bootstrap/python.mjs').RealCelery} python
 * @param {readonly string[]} chosen - files or tests; default: the canvas tests
 * @param {readonly string[]} more - arguments for pytest
 * @returns {ReturnType<typeof runConformance>}
 */
export async function runWithPostgresql(python, chosen = [], more = []) {
  const server = await startDatabase('postgresql', { port: await freePort(), log });
  let databases = 0;
  const newBackend = async () => {
    databases += 1;
    const url = await server.create(`results_${databases}`);
    return url.replace('postgresql', 'db+postgresql+psycopg');
  };
  const { baseline } = baselineOf(python.versions.celery ?? '');
  const canvas = baseline.filter(({ test }) => test.startsWith('test_canvas.py::'));
  // Tests that pytest's own arguments select are known only after collection, so they run as one part.
  const parts = chosen.length > 0 ? [chosen] : more.length > 0 ? [['test_canvas.py']] : cut(canvas, 3);
  try {
    return await runConformance({ python, parts, more, newBackend });
  } finally {
    await server.stop();
  }
}
