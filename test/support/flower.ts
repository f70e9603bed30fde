/** Starts the real Flower with `npm run flower`, and a celeriac worker for it to monitor. */
import { join } from 'node:path';
import type { Celeriac } from '../../src/app/app.ts';
import { autoClose } from './cleanup.ts';
import { launch, SHORT_GRACE, startWorker, type RunningWorker } from './processes.ts';
import { freePort } from './redis.ts';
import { until } from './until.ts';

export interface WatchedWorker {
  readonly worker: RunningWorker;
  /** The worker's node name. */
  readonly node: string;
  readonly flower: RunningWorker;
  /** Flower's base URL. */
  readonly base: string;
}

/** Resolves once Flower lists the worker and task events are enabled. */
export async function startWithFlower(app: Celeriac, broker: string): Promise<WatchedWorker> {
  const module = join(import.meta.dirname, '..', 'fixtures', 'apps', 'interop.mjs');
  const port = await freePort();
  const base = `http://127.0.0.1:${port}`;
  const settings = { worker_pool_restarts: true, celeriac_queue_limits: { turns: { fairBy: '0' } } };
  // No -E flag: Flower enables the events itself.
  const [worker, flower] = await Promise.all([
    startWorker({ broker }, { args: ['-P', 'prefork', '-c', '2'], settings, env: SHORT_GRACE }),
    launch(
      'npm',
      ['run', '--silent', 'flower', '--', '-A', module, `--port=${port}`, '--address=127.0.0.1'],
      { ...process.env, CELERY_BROKER_URL: broker, CELERY_RESULT_BACKEND: broker, FLOWER_UNAUTHENTICATED_API: 'true' },
      null,
    ),
  ]);
  // npm passes SIGTERM on to Flower. SIGKILL would leave Flower running.
  autoClose(flower);
  const node = /(node@\S+) ready/u.exec(worker.output())?.[1] ?? '';
  const knows = async (): Promise<boolean> => {
    const response = await fetch(`${base}/api/workers?status=1`);
    return response.ok && Object.hasOwn((await response.json()) as object, node);
  };
  await until('Flower knows the worker', () => knows().catch(() => false), 180_000);
  await until('task events are on', async () =>
    JSON.stringify(await app.control.enableEvents({ reply: true, limit: 1 })).includes('already enabled'),
  );
  return { worker, node, flower, base };
}
