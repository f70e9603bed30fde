/**
 * Helpers that avoid races with broadcasts. A member misses any broadcast that is sent before it subscribes, and
 * senders wait only briefly for replies.
 */
import type { Celeriac } from '../../src/app/app.ts';
import type { RunningWorker } from './processes.ts';
import { until } from './until.ts';

/** Waits until a worker answers a ping. A Python worker logs "ready" shortly before it subscribes. */
export async function untilHearing(app: Celeriac, worker: RunningWorker): Promise<void> {
  const node = /(\S+@\S+) ready\./u.exec(worker.output())?.[1] ?? '';
  await until(`${node} hears`, async () => {
    const replies = await app.control.ping({ destination: [node], timeout: 1 });
    return replies.length === 1;
  });
}

/** Restarts a worker until mingle succeeds. A starting worker waits only one second for its peers to reply. */
export async function startMingled(start: () => Promise<RunningWorker>): Promise<RunningWorker> {
  for (;;) {
    const worker = await start();
    if (worker.output().includes('mingle: sync complete')) return worker;
    await worker.stop();
  }
}
