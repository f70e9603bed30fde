/** An app without limits or unique tasks, which would add to an idle worker's commands. */
import { Celeriac } from '../../../dist/index.js';

export const app = new Celeriac('bench');

app.task('bench.add', (x, y) => x + y);
