/** Sends tasks continuously, at no more than half a worker's capacity. Configured like celeriac-app.mjs. */
import { Celeriac } from '../../../dist/index.js';

const AT_ONCE = 50;
const EVERY_MS = 100;

const app = new Celeriac('load');

setInterval(() => {
  for (let i = 0; i < AT_ONCE; i += 1) void app.sendTask('bench.add', { args: [i, 1] });
}, EVERY_MS);
