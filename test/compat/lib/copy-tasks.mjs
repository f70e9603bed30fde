/** The tasks of copy-neighbours.long.test.ts. Each run notes its worker's side in the list `runs:<id>`. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Celeriac } from 'celeriac';

const { INTEROP_BROKER: brokerUrl, INTEROP_BACKEND: resultBackend } = process.env;
export const app = new Celeriac('shop', { brokerUrl, resultBackend });
const side = process.env.SIDE;
const job = (name, handler) => app.task(name, { bind: true, job: true }, handler);
const note = (task) => app.broker.command('RPUSH', `runs:${task.request.id}`, side);

job('plain', note);

job('approved', async (task) => {
  await task.waitFor('go');
  await note(task);
});

job('flaky', async (task) => {
  await note(task);
  if (side === 'old' && task.request.retries === 0) task.retry({ countdown: 3600 });
});

app.task('blocker', async () => {
  while ((await app.broker.command('EXISTS', 'open')) === 0) await sleep(20);
});
