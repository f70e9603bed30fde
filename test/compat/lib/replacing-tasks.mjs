/** The tasks of replacement-neighbours.long.test.ts. Each notes what it does in the list `did`. */
import { Celeriac, chain } from 'celeriac';

const { INTEROP_BROKER: brokerUrl, INTEROP_BACKEND: resultBackend, DIES } = process.env;
export const app = new Celeriac('shop', { brokerUrl, resultBackend, celeriacRecoveryInterval: 0.2 });
const note = (what) => app.broker.command('RPUSH', 'did', what);
const later = (name, ...args) => app.signature(name, { args }).set({ queue: 'later', immutable: true });

const SHAPES = {
  'its own task': () => later('order'),
  'another task': () => later('note', 'ship'),
  'a chain': () => chain(later('note', 'ship'), later('nothing')),
};

app.task('note', note);
app.task('nothing', () => null);

app.task('order', { bind: true, job: true }, async (task, shape = null) => {
  if (shape === null) return note('ship');
  await task.step('pay', () => note('pay'));
  try {
    return await task.replace(SHAPES[shape]());
  } finally {
    if (DIES === '1') process.kill(process.pid, 'SIGKILL');
  }
});
