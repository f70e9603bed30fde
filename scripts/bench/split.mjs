/**
 * Measures what it costs to split a Django task between Python and celeriac (docs/write/recipes.md). The task loads a
 * row from SQLite, posts it to a local endpoint that answers after a delay, and saves the status.
 *
 * Usage, after a build: node scripts/bench/split.mjs [--calls 200] [--delays 0,0.1,1] [--processes 8]
 * It needs a Python with Celery and Django, such as that of the tests. Linux only.
 */
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { Celeriac } from '../../dist/index.js';
import { log } from '../bootstrap/log.mjs';
import { run } from '../bootstrap/run.mjs';
import { ProcessTree } from './process-tree.mjs';
import { findPython } from './python.mjs';
import { startServer } from './server.mjs';

const VARIANTS = { alone: 'Python alone', three: 'load, post, save', deliver: 'the recipe' };

const { values } = parseArgs({
  options: {
    calls: { type: 'string', default: '200' },
    delays: { type: 'string', default: '0,0.1,1' },
    processes: { type: 'string', default: '8' },
  },
});
const calls = Number(values.calls);
const delays = values.delays.split(',').map(Number);
if (!(calls > 0 && Number(values.processes) > 0 && delays.every((delay) => delay >= 0)))
  throw new Error('usage: node scripts/bench/split.mjs [--calls 200] [--delays 0,0.1,1] [--processes 8]');

const root = join(import.meta.dirname, '..', '..');
const recipes = readFileSync(join(root, 'docs', 'write', 'recipes.md'), 'utf8');
const block = (/** @type {string} */ start) => start + recipes.split(start)[1].split('```')[0];

const { python, versions, why } = await findPython(log);
if (python === undefined) throw new Error(why);
const server = await startServer(log);
const urls = { brokerUrl: server.brokerUrl, resultBackend: server.backendUrl };
const app = new Celeriac('split', urls);

let delay = 0;
const endpoint = createServer((request, response) => {
  request.resume();
  setTimeout(() => response.end(), delay * 1000);
});
await once(endpoint.listen(0, '127.0.0.1'), 'listening');

const cwd = mkdtempSync(join(tmpdir(), 'celeriac-split-'));
const files = {
  'package.json': '{ "type": "module" }',
  'tasks.js': `import { Celeriac } from '${pathToFileURL(join(root, 'dist', 'index.js')).href}';
export const app = new Celeriac('split', ${JSON.stringify(urls)});`,
  'post.js': `${block('// post.ts').replace(/: \{ url.*?\}/u, '')}export { app };`,
  'split.py': `import urllib.request
import django
from celery import Celery
from django.conf import settings
app = Celery('split', broker='${server.brokerUrl}', backend='${server.backendUrl}')
options = {'timeout': 60, 'init_command': 'PRAGMA journal_mode=WAL; PRAGMA synchronous=OFF'}
settings.configure(DATABASES={'default': {'ENGINE': 'django.db.backends.sqlite3', 'NAME': 'db', 'OPTIONS': options}})
django.setup()
from django.db import connection, models

class Webhook(models.Model):
    url, body, status = models.TextField(), models.TextField(), models.IntegerField(null=True)
    class Meta: app_label = 'shop'

${block('# webhooks.py').replace('from shop.models import Webhook', '')}
@shared_task
def load(hook_id):
    hook = Webhook.objects.get(pk=hook_id)
    return {'url': hook.url, 'body': hook.body}

@shared_task(bind=True)
def three(self, hook_id):
    return self.replace(load.s(hook_id) | signature('webhooks.post', queue='node') | save.s(hook_id))

@shared_task
def alone(hook_id):
    hook = Webhook.objects.get(pk=hook_id)
    with urllib.request.urlopen(hook.url, hook.body.encode()) as response:
        Webhook.objects.filter(pk=hook_id).update(status=response.status)
    return response.status

if __name__ == '__main__':
    with connection.schema_editor() as editor: editor.create_model(Webhook)
    Webhook.objects.create(url='http://127.0.0.1:${endpoint.address().port}/', body='x' * 500)`,
};

/** Sends calls at once, and waits for their results. */
async function drain(/** @type {string} */ variant, /** @type {number} */ count) {
  const sent = Array.from({ length: count }, () => app.sendTask(`split.${variant}`, { args: [1] }));
  await Promise.all(sent.map(async (result) => (await result).get({ timeout: 600 })));
}

const workers = [];
try {
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text);
  await run(python, ['split.py'], { cwd });
  const main = join(root, 'dist', 'cli', 'main.js');
  workers.push(
    new ProcessTree({ file: python, args: ['-m', 'celery', '-A', 'split', 'worker', '-c', values.processes], cwd }),
    new ProcessTree({
      file: process.execPath,
      args: [main, '-A', './post.js', 'worker', '-Q', 'node', '-c', '200', '-n', 'node@%h'],
      cwd,
    }),
  );
  const died = Promise.race(workers.map((worker) => worker.untilDeath()));
  const cpu = async () => [...workers.map((worker) => worker.cpuMicroseconds()), await server.cpuMicroseconds()];
  for (const variant of Object.keys(VARIANTS)) await Promise.race([drain(variant, 200), died]);

  console.log(`${versions}, ${values.processes} Python processes, ${calls} calls at once. CPU in ms per call.\n`);
  console.log('| endpoint | task | Python | celeriac | Redis | CPU in all | seconds for all calls |');
  for (delay of delays) {
    for (const [variant, title] of Object.entries(VARIANTS)) {
      const [before, start] = [await cpu(), performance.now()];
      await Promise.race([drain(variant, calls), died]);
      const seconds = (performance.now() - start) / 1000;
      const used = (await cpu()).map((after, i) => (after - before[i]) / 1000 / calls);
      const figures = [...used, used.reduce((a, b) => a + b), seconds].map((figure) => figure.toFixed(1));
      console.log(`| ${delay} s | ${title} | ${figures.join(' | ')} |`);
    }
  }
} finally {
  await Promise.all(workers.map((worker) => worker.stop()));
  endpoint.close().closeAllConnections();
  await app.close();
  await server.stop();
  rmSync(cwd, { recursive: true, force: true });
}
