/** The Django project of test/support/python/django_site with one result backend, and what celeriac needs to join it. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, tempFolder } from '../../support/fixture.ts';
import {
  findPython,
  launch,
  startPythonWorker,
  startWorker,
  type CeleryVersion,
  type RunningWorker,
} from '../../support/processes.ts';
import { freePort, type TestRedis } from '../../support/redis.ts';
import { recordingLogger, type LogLine } from '../../unit/backend/recording-logger.ts';

const tests = join(import.meta.dirname, '..', '..');

export type Kind = 'redis' | 'django-db' | 'db+' | 'django-cache';
export type Settings = Record<string, unknown>;

export interface SiteOptions {
  readonly redis: TestRedis;
  readonly kind: Kind;
  /** @defaultValue today */
  readonly celery?: CeleryVersion;
  /** The URL of an empty database. @defaultValue a new SQLite file */
  readonly database?: string;
  /** Settings for both Celery and celeriac. */
  readonly settings?: Settings;
  /** Django's own settings. */
  readonly django?: Settings;
}

export class Site {
  readonly kind: Kind;
  readonly broker: string;
  readonly database: string;
  readonly folder = tempFolder();
  /** The log of the apps that `app()` creates. */
  readonly log: LogLine[] = [];
  /** The settings for celeriac. */
  readonly settings: Settings;
  readonly #celery: CeleryVersion;
  readonly #env: NodeJS.ProcessEnv;

  constructor({ redis, kind, celery = 'today', database, settings, django = {} }: SiteOptions) {
    this.kind = kind;
    this.broker = redis.freshDb();
    this.database = database ?? `sqlite:///${join(this.folder, 'db.sqlite3')}`;
    this.#celery = celery;
    const ofSqlalchemy = this.database.replace(/^postgresql/u, '$&+psycopg').replace(/^mysql/u, '$&+pymysql');
    const common = {
      result_backend: kind === 'redis' ? this.broker : kind === 'db+' ? `db+${ofSqlalchemy}` : kind,
      result_extended: true,
      task_track_started: true,
      result_chord_retry_interval: 0.5,
      timezone: 'Asia/Tokyo',
      task_routes: { 'node.*': { queue: 'node' }, 'py.*': { queue: 'celery' } },
      ...settings,
    };
    this.settings = {
      ...common,
      ...(kind === 'django-db' ? { celeriac_django_database_url: this.database } : {}),
      ...(kind === 'django-cache' ? { celeriac_django_cache_url: `${this.broker}?key_prefix=site&version=3` } : {}),
    };
    this.#env = {
      PYTHONPATH: join(tests, 'support', 'python'),
      DJANGO_SETTINGS_MODULE: 'django_site.settings',
      SITE_DJANGO: JSON.stringify(django),
      SITE_CELERY: JSON.stringify({ broker_url: this.broker, ...common }),
      ...(kind === 'django-db' ? { SITE_DATABASE: this.database } : {}),
      ...(kind === 'django-cache' ? { SITE_CACHE: this.broker } : {}),
    };
  }

  /** Creates the result tables through Python. */
  async migrate(): Promise<this> {
    if (this.kind === 'django-db') await this.#run(['-m', 'django', 'migrate', '--skip-checks']);
    if (this.kind === 'db+') await this.python("app.AsyncResult('none').state");
    return this;
  }

  /** Runs a program that has Django set up and Celery's `app`; its last line is read as JSON. */
  python(program: string): Promise<unknown> {
    const start = 'import json, django\nfrom django_site import celery_app as app\ndjango.setup()\nprint("null")\n';
    return this.#run(['-c', start + program]).then(lastLine);
  }

  /** Runs django_site/checks.py, which needs a worker of each language. */
  checks(savedGroupId: string): Promise<unknown> {
    return this.#run(['-m', 'django_site.checks', this.folder, savedGroupId]).then(lastLine);
  }

  startPythonWorker(): Promise<RunningWorker> {
    const options = { app: 'django_site', args: ['-P', 'threads', '-c', '3', '-Q', 'celery'], celery: this.#celery };
    return startPythonWorker({ broker: this.broker }, { ...options, env: { ...this.#env, CELERY_SKIP_CHECKS: '1' } });
  }

  /** Starts Flower with this project as its app, and returns its URL. */
  async startFlower(): Promise<string> {
    const port = await freePort();
    const args = ['-m', 'celery', '-A', 'django_site', 'flower', `--port=${port}`, '--address=127.0.0.1'];
    const env = { ...process.env, ...this.#env, FLOWER_UNAUTHENTICATED_API: 'true', DJANGO_ALLOW_ASYNC_UNSAFE: '1' };
    await launch(findPython() as string, args, env, /Connected to/u);
    return `http://127.0.0.1:${port}`;
  }

  /** Starts a celeriac worker on the queue `node`. */
  startWorker(
    options: { settings?: Settings; broker?: string; args?: string[]; awaitReady?: boolean } = {},
  ): Promise<RunningWorker> {
    const { settings, broker = this.broker, args = [], awaitReady = true } = options;
    const app = join(tests, 'fixtures', 'apps', 'site.mjs');
    const all = ['-Q', 'node', '-c', '8', '--without-mingle', ...args];
    return startWorker({ broker }, { app, args: all, settings: { ...this.settings, ...settings }, awaitReady });
  }

  /** Creates a client in this process. */
  app(settings: Settings = {}): Celeriac {
    const app = autoClose(new Celeriac('site', { broker_url: this.broker, ...this.settings, ...settings }));
    app.configure({ logger: recordingLogger(this.log) });
    return app;
  }

  async #run(args: readonly string[]): Promise<string> {
    const options = { env: { ...process.env, ...this.#env }, timeout: 240_000 };
    return (await promisify(execFile)(findPython(this.#celery) as string, args, options)).stdout;
  }
}

function lastLine(output: string): unknown {
  return JSON.parse(output.trim().split('\n').at(-1) as string);
}
