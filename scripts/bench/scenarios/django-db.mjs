/** Plain tasks that store their results with django-db in PostgreSQL, with durable commits (--kind django-db). */
import { startDatabase } from '../../bootstrap/databases.mjs';
import { log } from '../../bootstrap/log.mjs';
import { ensurePython } from '../../bootstrap/python.mjs';
import { freePort } from '../../bootstrap/redis/redis-process.mjs';
import { run } from '../../bootstrap/run.mjs';
import { workers } from '../places.mjs';

/**
 * @param {object[]} contenders
 * @param {(contender: object, environment: object) => Promise<object>} measure
 */
export async function* withDjangoDb(contenders, environment, measure) {
  // Django is one of the test requirements.
  if (!process.env.CELERIAC_PYTHON) await ensurePython({ log, forTests: true });
  const database = await startDatabase('postgresql', { port: await freePort(), log });
  try {
    const databaseUrl = await database.create('bench');
    const env = {
      CELERY_RESULT_BACKEND: 'django-db',
      CELERIAC_DJANGO_DATABASE_URL: databaseUrl,
      DJANGO_SETTINGS_MODULE: 'bench_django',
    };
    await run(environment.python, ['-m', 'django', 'migrate'], { cwd: workers, env: { ...process.env, ...env } });
    for (const contender of contenders) {
      const command = (given) => {
        const plain = contender.command(given);
        return { ...plain, env: { ...plain.env, ...env } };
      };
      const server = { ...environment.server, databaseUrl };
      yield await measure({ ...contender, workload: 'django-db', command }, { ...environment, server });
    }
  } finally {
    await database.stop();
  }
}
