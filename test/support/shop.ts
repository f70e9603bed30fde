/** An app, a job manager and an in-process worker on one database, for tests that define their own tasks. */
import { Celeriac, JobManager } from '../../src/index.ts';
import { autoClose } from './cleanup.ts';
import { keepingLogger } from './quiet-logger.ts';
import { until } from './until.ts';
import { usageWarnings } from './usage-warnings.ts';
import { testWorker } from './worker.ts';

export function openShop(url: string, settings: Record<string, unknown> = {}) {
  const lines: string[] = [];
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, ...settings }));
  app.configure({ logger: keepingLogger(lines) });
  const jobs = autoClose(new JobManager(app));
  const reaches = async (id: string, ...statuses: string[]): Promise<string> => {
    let status = '';
    await until(`job ${id} is ${statuses.join(' or ')}`, async () =>
      statuses.includes((status = (await jobs.findJob(id))?.status ?? '')),
    );
    return status;
  };
  return {
    app,
    jobs,
    lines,
    reaches,
    /** Each is logged once for a task's name, so tests in one file need different names. */
    warnings: () => usageWarnings(lines.join('\n')),
    start: () => testWorker(app).start(),
  };
}

export async function resultOf(
  sent: Promise<{ get(options: { timeout: number }): Promise<unknown> }>,
): Promise<unknown> {
  return (await sent).get({ timeout: 60 });
}
