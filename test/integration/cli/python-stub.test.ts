/** The settings that `celeriac python-stub` writes into its module. */
import { expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { tempFolder } from '../../support/fixture.ts';

const dist = join(import.meta.dirname, '..', '..', '..', 'dist');

test('the stub sets the queue and exchanges that differ from the defaults', () => {
  const module = join(tempFolder(), 'tasks.mjs');
  writeFileSync(
    module,
    `import { Celeriac } from '${pathToFileURL(join(dist, 'index.js')).href}';
    export const app = new Celeriac('shop', { taskDefaultQueue: "ann's", eventExchange: 'events' });`,
  );
  const stub = execFileSync(process.execPath, [join(dist, 'cli', 'main.js'), '-A', module, 'python-stub']);
  expect(String(stub)).toContain(
    `app = Celery('shop')\napp.conf.task_default_queue = "ann's"\napp.conf.event_exchange = 'events'\n\n`,
  );
});
