/** `celeriac adopt --verify` on projects that work and on projects that do not, with real Python and Redis. */
import { describe, expect, test } from '@jest/globals';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { openSubscriber } from '../../../src/redis/connection/subscriber.ts';
import { Project, type Ended } from '../../support/adopting.ts';
import { testPort } from '../../support/channel.ts';
import { TestCluster } from '../../support/cluster.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { findPython, type CeleryVersion } from '../../support/processes.ts';
import { ask, freePort, startServer } from '../../support/redis.ts';
import { script } from '../../support/scripts.ts';
import { until } from '../../support/until.ts';

const { startDatabase } = await script('bootstrap/databases');
const { silentLog } = await script('bootstrap/log');

const server = useRedis();

/** A project whose Python app is the module `shop`, with a Redis database of its own in `URL`. */
class Shop extends Project {
  readonly url = server.freshDb();
  readonly redis: RedisPort = testPort(this.url);
  readonly #python: string;

  constructor(app: string, version: CeleryVersion = 'today') {
    super();
    this.#python = findPython(version) as string;
    this.write('shop.py', `from celery import Celery\nURL = '${this.url}'\n${app}\n`);
  }

  adopt(...flags: string[]): Promise<Ended> {
    return this.celeriac(['adopt', 'shop', '--python', this.#python, '--out', 'worker', ...flags]);
  }

  async python(program: string): Promise<string> {
    const { code, stdout, stderr } = await this.run(this.#python, ['-c', `from shop import *\n${program}`]);
    if (code !== 0) throw new Error(stderr);
    return stdout.trim();
  }

  changeSettings(changes: object): void {
    const settings = JSON.parse(this.read('worker/settings.json')) as object;
    this.write('worker/settings.json', JSON.stringify({ ...settings, ...changes }));
  }

  async contentsOfRedis(): Promise<Record<string, unknown>> {
    const keys = (await this.redis.command('KEYS', '*')) as string[];
    const types = await this.redis.pipeline(keys.map((key) => ['TYPE', key] as const));
    // DUMP cannot compare hashes and sorted sets, because one long entry changes their encoding permanently.
    const values = await this.redis.pipeline(
      keys.map((key, i) =>
        types[i] === 'hash'
          ? ['HGETALL', key]
          : types[i] === 'zset'
            ? ['ZRANGE', key, 0, -1, 'WITHSCORES']
            : ['DUMP', key],
      ),
    );
    return Object.fromEntries(keys.map((key, i) => [key, values[i]]));
  }
}

const linesOf = (verdict: string, { stdout }: Ended): string[] =>
  stdout.split('\n').flatMap((line) => (line.startsWith(`${verdict} `) ? line.slice(verdict.length).trim() : []));

function expectPassed(ended: Ended, untested: readonly unknown[] = []): void {
  const { code, stderr } = ended;
  const [failed, skipped] = [linesOf('FAILED', ended), linesOf('skipped', ended)];
  expect({ code, stderr, failed, skipped }).toEqual({ code: 0, stderr: '', failed: [], skipped: untested });
  expect(linesOf('ok', ended)).toHaveLength(17);
}

const PLAIN = "app = Celery('shop', broker=URL, backend=URL)";

/** An app with every setting and hook through which a probe could reach its queues, code or monitors. */
const BUSY = `
from types import SimpleNamespace
from celery import bootsteps, signals
from kombu import Exchange, Queue
def note(*args, **kwargs):
    open('ran', 'a').write(repr(kwargs.get('signal')))
app = Celery('shop')
app.config_from_object(SimpleNamespace(
    CELERY_BROKER_URL=URL, CELERY_RESULT_BACKEND=URL, CELERY_RESULT_EXTENDED=True,
    CELERY_BROKER_TRANSPORT_OPTIONS={'global_keyprefix': 'shop:', 'priority_steps': list(range(10)), 'sep': ':'},
    CELERY_TASK_QUEUES=[Queue('all', Exchange('post', type='topic'), '#')], CELERY_TASK_CREATE_MISSING_QUEUES=False,
    CELERY_TASK_DEFAULT_QUEUE='all', CELERY_TASK_DEFAULT_EXCHANGE='post', CELERY_TASK_DEFAULT_EXCHANGE_TYPE='topic',
    CELERY_TASK_ROUTES={'*': {'queue': 'all', 'exchange': 'post', 'routing_key': 'any'}}, CELERY_TASK_IGNORE_RESULT=True,
    CELERY_TASK_SEND_SENT_EVENT=True, CELERY_WORKER_SEND_TASK_EVENTS=True, CELERY_TASK_COMPRESSION='gzip',
), namespace='CELERY')
class Step(bootsteps.StartStopStep):
    __init__ = note
app.steps['worker'].add(Step)
app.steps['consumer'].add(Step)
for name in signals.__all__:
    getattr(signals, name).connect(note)
@app.task
def mail(): pass`;

const django = (settings: string, more = ''): string => `
import django
from django.conf import settings
settings.configure(INSTALLED_APPS=['django_celery_results'], ${settings})
django.setup()
app = Celery('shop', broker=URL, backend='django-db')
${more}`;
const SQLITE = "DATABASES={'default': {'ENGINE': 'django.db.backends.sqlite3', 'NAME': 'db.sqlite3'}}";
const MIGRATE = "from django.core.management import call_command; call_command('migrate', verbosity=0)";

describe('a correctly configured project', () => {
  test.each<CeleryVersion>(['today', '5.6'])(
    "--verify passes with Celery %s without changing the app's data or running its hooks",
    async (version) => {
      const shop = new Shop(BUSY, version);
      await shop.adopt();
      await shop.python("mail.delay(); import os; os.remove('ran')");
      const handler = "signals.taskPrerun.connect(() => writeFileSync('ran', ''));";
      const imports = "import { writeFileSync } from 'node:fs';\nimport { signals } from 'celeriac';";
      shop.write('worker/tasks.ts', `${imports}\n${shop.read('worker/tasks.ts')}${handler}`);
      // A dead worker, a message past its visibility timeout and an expired key, all of which a worker would clean up.
      await shop.redis.pipeline([
        ['ZADD', 'shop:celeriac:members', 1, 'dead'],
        ['HSET', 'shop:unacked', 'tag', `[${String(await shop.redis.command('LINDEX', 'shop:all', 0))}, "", "all"]`],
        ['ZADD', 'shop:unacked_index', 1, 'tag'],
        ['SET', 'shop:celeriac:old', 1],
        ['ZADD', 'shop:celeriac:expiry', 1, 'shop:celeriac:old'],
      ]);
      const before = await shop.contentsOfRedis();
      const subscriber = openSubscriber(parseRedisTarget(shop.url));
      onCleanup(() => subscriber.destroy());
      const channels: string[] = [];
      subscriber.onMessage((channel) => void channels.push(channel));
      await subscriber.psubscribe('shop:*');

      const ended = await shop.adopt('--verify');

      expectPassed(ended, [expect.stringContaining('the headers that shop.note (before_task_publish) may add')]);
      expect(ended.stdout.split('\n').slice(0, 2)).toEqual([
        `Python:   broker ${shop.url}, results ${shop.url}`,
        `celeriac: broker ${shop.url}, results ${shop.url}`,
      ]);
      expect(await shop.contentsOfRedis()).toEqual(before);
      expect(existsSync(shop.path('ran'))).toBe(false);
      await shop.redis.command('PUBLISH', 'shop:end', '');
      await until('all that was published has arrived', () => channels.includes('shop:end'));
      expect(channels).toEqual(['shop:end']);
    },
  );

  test('--verify passes for a Django database in local time, and fails if the time zone setting differs', async () => {
    const onSave = `from django.db.models.signals import post_save
from django_celery_results.models import TaskResult
post_save.connect(lambda **named: open('ran', 'w'), TaskResult, weak=False)`;
    const shop = new Shop(django(`${SQLITE}, USE_TZ=False`, onSave), '5.6');
    await shop.python(MIGRATE);
    expectPassed(await shop.adopt('--verify'));

    shop.changeSettings({ celeriac_django_database_timezone: 'UTC' });
    const ended = await shop.adopt('--verify');
    expect([ended.code, linesOf('FAILED', ended)]).toEqual([
      1,
      [
        expect.stringMatching(
          /same time: .* 540 minutes earlier .* Change celeriac_django_database_timezone from "UTC"/u,
        ),
      ],
    ]);
    expect(await shop.python('print(TaskResult.objects.count())')).toBe('0');
    expect([existsSync(shop.path('ran')), await shop.contentsOfRedis()]).toEqual([false, {}]);
  });

  test('--verify passes with a db+ backend, and fails if Celery cannot read the result format', async () => {
    const shop = new Shop(
      "app = Celery('shop', broker=URL, backend='db+sqlite:///results.db')\napp.conf.timezone = 'Europe/Rome'",
      '5.6',
    );
    expectPassed(await shop.adopt('--verify'));
    shop.changeSettings({ celeriac_database_result_format: 'serializer' });
    const ended = await shop.adopt('--verify');
    expect([ended.code, linesOf('FAILED', ended)]).toEqual([
      1,
      [expect.stringMatching(/Python reads celeriac's result: .* Change celeriac_database_result_format/u)],
    ]);
    const count =
      "import sqlite3; print(*sqlite3.connect('results.db').execute('select count(*) from celery_taskmeta'))";
    expect(await shop.python(count)).toBe('(0,)');
  });

  test('--verify passes with a Django cache that sets its Redis database in OPTIONS', async () => {
    const cache =
      "{'BACKEND': 'django.core.cache.backends.redis.RedisCache', 'LOCATION': URL.rpartition('/')[0], 'OPTIONS': {'db': URL.rpartition('/')[2]}}";
    const shop = new Shop(django(`CACHES={'default': ${cache}}`, "app.conf.result_backend = 'django-cache'"));
    expectPassed(await shop.adopt('--verify'));
    expect(await shop.contentsOfRedis()).toEqual({});
  });

  test('--verify skips the result checks if the app has no result backend', async () => {
    const ended = await new Shop("app = Celery('shop', broker=URL)").adopt('--verify');
    expect([ended.code, linesOf('FAILED', ended)]).toEqual([0, []]);
    expect(linesOf('skipped', ended)).toEqual(Array(5).fill(expect.stringContaining('the app stores no results')));
  });

  test('--verify fails for a custom serializer until tasks.ts registers it', async () => {
    const shop = new Shop(`${PLAIN}
import json
from kombu.serialization import register
register('own', lambda value: '!' + json.dumps(value), lambda text: json.loads(text[1:]), 'application/x-own')
app.conf.update(task_serializer='own', result_serializer='own', accept_content=['own'])`);
    const broken = await shop.adopt('--verify');
    expect(broken.stdout).toMatch(/## Blockers[^#]*### Serializers\n\n- `own`[^#]*the entry stays/u);
    expect([broken.code, linesOf('FAILED', broken)[0]]).toEqual([1, expect.stringContaining('registerSerializer()')]);

    shop.write(
      'worker/tasks.ts',
      `import { registerSerializer } from 'celeriac';
       registerSerializer('own', {
         contentType: 'application/x-own',
         encode: (value) => '!' + JSON.stringify(value),
         decode: (data) => JSON.parse(String(data).slice(1)),
       });\n${shop.read('worker/tasks.ts')}`,
    );
    expectPassed(await shop.adopt('--verify'));
    expect(await shop.contentsOfRedis()).toEqual({});
  });
});

test("--verify tests the tasks' own serializers and the headers of a chain, and names what it has not tested", async () => {
  const shop = new Shop(`import json
from kombu.serialization import register
class Stamping(Celery):
    def send_task(self, *args, headers=None, **options):
        return super().send_task(*args, headers={**(headers or {}), 'tenant': 'public', 'user': 7}, **options)
app = Stamping('shop', broker=URL, backend=URL)
app.conf.update(accept_content=['json', 'broken', 'tagged'], celeriac_scope_headers=['tenant'], celeriac_passed_headers=['trace'])
for name in ('broken', 'missing', 'tagged', 'unused'):
    register(name, lambda value: json.dumps({'tag': value}), lambda text: json.loads(text)['tag'], f'application/x-{name}')
for name in ('broken', 'missing', 'tagged', 'yaml'):
    @app.task(name=name, serializer=name)
    def run(): pass`);
  await shop.adopt();
  shop.changeSettings({ celeriac_passed_headers: [] });
  shop.write(
    'worker/tasks.ts',
    `import { registerSerializer } from 'celeriac';
     registerSerializer('broken', { contentType: 'application/x-broken', encode: JSON.stringify, decode: JSON.parse });
     registerSerializer('tagged', {
       contentType: 'application/x-tagged',
       encode: (tag) => JSON.stringify({ tag }),
       decode: (data) => JSON.parse(data).tag,
     });\n${shop.read('worker/tasks.ts')}`,
  );
  const ended = await shop.adopt('--verify');
  expect([ended.code, ...linesOf('FAILED', ended)]).toEqual([
    1,
    expect.stringMatching(/^Python calls celeriac .* serializer broken: .*registerSerializer/u),
    expect.stringMatching(/^celeriac calls Python .* serializer broken: /u),
    'the serializer missing: it is not registered. Call registerSerializer() in tasks.ts.',
    expect.stringMatching(/keeps tenant, trace: the last task did not get trace\. Change celeriac_passed_headers/u),
  ]);
  expect(linesOf('ok', ended).filter((line) => line.endsWith('serializer tagged'))).toHaveLength(2);
  expect(linesOf('skipped', ended).map((line) => line.split(':')[0])).toEqual([
    'the serializer unused',
    'the serializer yaml',
    'the header user',
    'the headers that shop.Stamping.send_task may add',
  ]);
  expect(await shop.contentsOfRedis()).toEqual({});
});

describe('MariaDB, Sentinel and Redis Cluster', () => {
  test('--verify passes with MariaDB in local time, for django-db and db+', async () => {
    const mariadb = autoClose(await startDatabase('mariadb', { port: await freePort(), log: silentLog }));
    const url = await mariadb.create('shop');
    const { username, password, port } = new URL(url);
    const driver = 'import pymysql\npymysql.version_info = (2, 2, 1)\npymysql.install_as_MySQLdb()';
    const database = `'NAME': 'shop', 'USER': '${username}', 'PASSWORD': '${decodeURIComponent(password)}', 'HOST': '127.0.0.1', 'PORT': ${port}`;
    const site = new Shop(
      driver + django(`DATABASES={'default': {'ENGINE': 'django.db.backends.mysql', ${database}}}, USE_TZ=False`),
    );
    site.env['CELERIAC_DJANGO_DATABASE_URL'] = url;
    await site.python(MIGRATE);
    expectPassed(await site.adopt('--verify'));
    expect(await site.python('from django_celery_results.models import *; print(TaskResult.objects.count())')).toBe(
      '0',
    );

    const backend = `db+${url.replace('mysql', 'mysql+pymysql')}`;
    const shop = new Shop(`app = Celery('shop', broker=URL, backend='${backend}')\napp.conf.timezone = 'Europe/Rome'`);
    shop.env['CELERY_RESULT_BACKEND'] = backend;
    expectPassed(await shop.adopt('--verify'));
  });

  test('--verify passes with Sentinel, and neither prints nor writes its passwords', async () => {
    const master = await startServer(['--requirepass', 'hunter2']);
    const options = { master_name: 'shop', sentinel_kwargs: { password: 'hunter3' } };
    const configuration = join(master.directory, 'sentinel.conf');
    const monitor = `sentinel monitor shop 127.0.0.1 ${master.port} 1\nsentinel auth-pass shop hunter2`;
    writeFileSync(configuration, `requirepass hunter3\n${monitor}\n`);
    const sentinel = await startServer([], { first: [configuration, '--sentinel'] });
    const url = Array(2).fill(`sentinel://:hunter2@127.0.0.1:${sentinel.port}/1`).join(';');
    const shop = new Shop(`app = Celery('shop', broker='${url}', backend='${url}')
app.conf.broker_transport_options = app.conf.result_backend_transport_options = ${JSON.stringify(options)}`);
    Object.assign(shop.env, {
      CELERY_BROKER_URL: url,
      CELERY_RESULT_BACKEND: url,
      CELERY_BROKER_TRANSPORT_OPTIONS: JSON.stringify(options),
      CELERY_RESULT_BACKEND_TRANSPORT_OPTIONS: JSON.stringify(options),
    });
    const ended = await shop.adopt('--verify');
    expectPassed(ended);
    expect(ended.stdout + shop.read('worker/settings.json') + shop.read('worker/adopt-report.md')).not.toContain(
      'hunter',
    );
    const replies = await ask(master.port, '127.0.0.1', [['AUTH', 'hunter2'], ['SELECT', '1'], ['DBSIZE']]);
    expect(replies.at(-1)?.trim()).toBe(':0');
  });

  test('--verify passes with Redis Cluster if Python connects to the owner of the hash slot', async () => {
    const cluster = await TestCluster.start(2, 0);
    const [owner, other] = [await cluster.owner('{shop}'), await cluster.otherPrimary('{shop}')];
    const shop = new Shop(`app = Celery('shop', broker='${owner.url}', backend='${owner.url}')
app.conf.broker_transport_options = app.conf.result_backend_transport_options = {'global_keyprefix': '{shop}:'}`);
    await shop.adopt();
    shop.changeSettings({ broker_url: other.url, result_backend: other.url });
    expectPassed(await shop.adopt('--verify'));
    expect([await owner.call('DBSIZE'), await other.call('DBSIZE')]).toEqual([0, 0]);
  });
});

test('SIGINT aborts --verify, which still deletes its probe data if npx repeats the signal', async () => {
  // Python interrupts the command while it stores a result, after celeriac has stored some of its own, and again
  // during the clean-up.
  const shop = new Shop(`import os, signal
from celery.backends.redis import RedisBackend
class Interrupting(RedisBackend):
    def mark_as_done(self, *args, **kwargs):
        os.kill(os.getppid(), signal.SIGINT)
        super().mark_as_done(*args, **kwargs)
    repeats = [signal.SIGINT]
    def forget(self, *args):
        if self.repeats: os.kill(os.getppid(), self.repeats.pop())
        super().forget(*args)
app = Celery('shop', broker=URL, backend='shop:Interrupting+' + URL)`);
  const ended = await shop.adopt('--verify');
  expect([ended.code, ended.stderr, linesOf('ok', ended).at(-1)]).toEqual([
    1,
    'Error: the checks were interrupted\n',
    'the probes are removed',
  ]);
  expect(await shop.contentsOfRedis()).toEqual({});
});

describe('a misconfigured project', () => {
  test.each<[string, (shop: Shop) => object | Promise<object>, RegExp]>([
    [
      'another key prefix',
      () => ({ broker_transport_options: { global_keyprefix: 'other:' } }),
      /^Python calls celeriac: the message is not where .* Change broker_transport_options/u,
    ],
    [
      'other priority steps',
      () => ({ broker_transport_options: { priority_steps: [0, 5] } }),
      /^Python calls celeriac with a priority: .* Change broker_transport_options/u,
    ],
    [
      'a content type that is not accepted',
      () => ({ accept_content: ['yaml'], result_accept_content: ['json'] }),
      /^Python calls celeriac: .*application\/json.* Change accept_content/u,
    ],
    [
      'results under another prefix',
      () => ({ result_backend_transport_options: { global_keyprefix: 'other' } }),
      /^Python reads celeriac's result: the result is not where .* Change result_backend_transport_options/u,
    ],
    [
      'an unreachable broker',
      async () => ({ broker_url: `redis://:hunter2@127.0.0.1:${await freePort()}/0` }),
      /^celeriac connects to the broker: .* Change broker_url/u,
    ],
    [
      'a variable that is not set',
      () => ({ result_backend: undefined, celeriac_required_variables: ['CELERY_RESULT_BACKEND'] }),
      /the variable CELERY_RESULT_BACKEND is not set/u,
    ],
  ])('--verify fails for %s, names the setting and leaves no keys', async (_name, changes, line) => {
    const shop = new Shop(PLAIN);
    await shop.adopt();
    shop.changeSettings(await changes(shop));
    const ended = await shop.adopt('--verify');
    expect([ended.code, linesOf('FAILED', ended)[0]]).toEqual([1, expect.stringMatching(line)]);
    expect(ended.stdout + ended.stderr).not.toContain('hunter2');
    expect(await shop.contentsOfRedis()).toEqual({});
  });

  test('--verify fails for a backend with a custom result table, and reports it as a blocker', async () => {
    const backend = `from django_celery_results.backends import DatabaseBackend
from django_celery_results.models import TaskResult
class JobResult(TaskResult):
    class Meta:
        app_label, db_table = 'django_celery_results', 'job_result'
class JobBackend(DatabaseBackend):
    TaskModel = JobResult
app.conf.result_backend = 'shop.JobBackend'`;
    const ended = await new Shop(django(SQLITE, backend)).adopt('--verify');
    expect(ended.stdout).toMatch(
      /## Blockers[^#]*### Results in a table of your own\n\n- `shop.JobBackend`: job_result/u,
    );
    expect([ended.code, linesOf('FAILED', ended)]).toEqual([1, [expect.stringMatching(/result_backend.*job_result/u)]]);
  });

  test('--verify reports a missing Python database driver as the only failure, and blames no setting', async () => {
    const shop = new Shop(`app = Celery('shop', broker=URL, backend='db+sqlite:///results.db')
import sys
sys.modules['sqlite3'] = None`);
    const ended = await shop.adopt('--verify');
    expect([ended.code, linesOf('FAILED', ended)]).toEqual([
      1,
      [expect.stringMatching(/^Python opens its result backend, if any: .*sqlite3.*\. Install that module[^.]*\.$/u)],
    ]);
  });

  test('--verify fails before connecting if the broker is not Redis', async () => {
    const shop = new Shop("app = Celery('shop', broker='memory://')");
    const ended = await shop.adopt('--verify');
    expect([ended.code, linesOf('ok', ended), linesOf('FAILED', ended)]).toEqual([
      1,
      [],
      [expect.stringContaining('Make Redis the broker')],
    ]);
  });
});
