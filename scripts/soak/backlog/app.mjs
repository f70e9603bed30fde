/** The tasks of the backlogs. Each stores less than its message frees. */
import { writeSync } from 'node:fs';
import { Celeriac, signals } from 'celeriac';

export const app = new Celeriac('backlog');
const run = (key, text) => key + text.length;
const block = (_key, _text) => new Promise(() => undefined);

app.task('plain', run);
app.task('late', { acksLate: true }, run);
app.task('limited', { limits: { concurrency: 20 } }, run);
app.task('ordered', { limits: { concurrency: 1, by: 'key', keepOrder: true } }, run);

// These never end, so that the messages behind them stay in one place.
app.task('blocked', block);
app.task('blocked_limited', { limits: { concurrency: 1 } }, block);

signals.workerReady.connect(() => void writeSync(1, 'worker is ready\n'));
