/** Measures `app.why` for the oldest of many waiting tasks, which its search reaches last. No worker runs. */
import { Celeriac } from 'celeriac';

const TRIES = 9;
/** The goal, for each 10,000 waiting tasks. */
const MOST_MS = 200;

/** @returns {Promise<boolean>} whether the median is within the goal */
export async function measureWhy({ server, log, waiting }) {
  const app = new Celeriac('soak', { brokerUrl: server.brokerUrl, resultBackend: server.backendUrl });
  try {
    const { id } = await app.sendTask('soak.add', { args: [0, 0] });
    for (let sent = 1; sent < waiting; sent += 1000) {
      const count = Math.min(1000, waiting - sent);
      await Promise.all(Array.from({ length: count }, (_, i) => app.sendTask('soak.add', { args: [sent, i] })));
    }
    const times = [];
    for (let i = 0; i < TRIES; i += 1) {
      const startedAt = performance.now();
      const { place } = await app.why(id, { maxMessages: waiting });
      times.push(performance.now() - startedAt);
      if (place !== 'queued') throw new Error(`the task is ${place}, not queued`);
    }
    const median = times.toSorted((a, b) => a - b)[TRIES >> 1];
    log.step(
      'soak',
      `why among ${waiting} tasks: median ${median.toFixed(0)} ms, at most ${Math.max(...times).toFixed(0)} ms`,
    );
    return median < MOST_MS * Math.max(1, waiting / 10_000);
  } finally {
    await app.close();
  }
}
