/** The soak's tasks: one adds, one fails, one waits, and one reports progress. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Celeriac } from 'celeriac';

export const app = new Celeriac('soak');
app.task('soak.add', (x, y) => x + y);
app.task('soak.fail', () => {
  throw new Error('it fails');
});
app.task('soak.wait', () => sleep(5));
app.task('soak.progress', { bind: true }, async (task) => {
  await task.progress(1, 2);
  return null;
});
