/** Follows docs/start/django.md in a new Django project that keeps its results in SQLite. */
import { expect, test } from '@jest/globals';
import { activeProject, block, CELERY_PY, inShell, page, type } from '../../support/django-guide.ts';
import { useRedis } from '../../support/fixture.ts';
import { findPython, launch, type CeleryVersion } from '../../support/processes.ts';
import { withoutStalls } from '../../support/stalls.ts';

const server = useRedis();

const versions = (['today', '5.6'] as const).filter((version) => findPython(version) !== undefined);

/** Calls the guide's `publish` inside a transaction, and counts the sent tasks before and after the commit. */
const PUBLISHING = `from types import SimpleNamespace
from celery.signals import after_task_publish
from django.db import transaction
from shop.photos import publish
sent = []
after_task_publish.connect(lambda sender, **_: sent.append(sender), weak=False)
with transaction.atomic():
    publish(SimpleNamespace(path="b.png", save=lambda: None))
    before = len(sent)
print(f"sent: {before}, then {len(sent)}")
`;

test.each<CeleryVersion>(versions)(
  'following the Django guide leads from `celeriac adopt` to a running migrated task, with Celery %s',
  async (version) => {
    const project = activeProject(findPython(version) as string);
    const addSettings = (text: string): void =>
      project.write('mysite/settings.py', project.read('mysite/settings.py') + text);
    await type(project, 'python -m django startproject mysite .');
    project.write('mysite/celery.py', CELERY_PY);
    project.write('mysite/__init__.py', 'from .celery import app as celery_app\n');
    project.write('shop/__init__.py', '');
    project.write('shop/tasks.py', block(/^# shop\/tasks\.py/u));
    addSettings(`INSTALLED_APPS += ["shop", "django_celery_results"]
CELERY_BROKER_URL = "${server.freshDb()}"
CELERY_RESULT_BACKEND = "django-db"
`);
    await type(project, 'python manage.py migrate django_celery_results');

    addSettings(block(/^# mysite\/settings\.py/u));
    expect(await type(project, block(/adopt .* --task/u))).not.toContain('`npm install');

    expect(await type(project, block(/--verify/u))).toContain('17 checks passed');

    const [, path = '', moved = ''] = /^\/\/ (\S+)\n([^]*)$/u.exec(block(/^\/\/ worker/u)) ?? [];
    expect(
      project
        .read(path)
        .replace(/throw .*/u, '')
        .replace('= false', '= true'),
    ).toBe(moved.replace(/return .*/u, ''));
    project.write(path, moved);

    const start = `cd "${project.folder}" && exec env ${inShell(block(/ worker -Q/u))}`;
    const worker = await launch('sh', ['-c', start], project.env, / ready\./u);
    const [, printed = ''] = /It prints `(.+?)`/u.exec(page) ?? [];
    expect(await type(project, block(/manage\.py shell/u))).toContain(`${printed}\n`);
    const rows =
      'from django_celery_results.models import TaskResult as T; print(*T.objects.values_list(\\"status\\"))';
    expect(await type(project, `python manage.py shell -c "${rows}"`)).toContain("('SUCCESS',)\n");
    project.write('shop/photos.py', block(/^# shop\/photos\.py/u));
    project.write('publishing.py', PUBLISHING);
    expect(await type(project, 'python manage.py shell -c "import publishing"')).toContain('sent: 0, then 1\n');
    expect(await worker.stop()).toBe(0);
    expect(withoutStalls(worker.output().split('\n')).join('\n')).not.toMatch(/WARNING|ERROR/u);

    await type(project, block(/--check/u));
  },
);

test.each([
  [
    'PostgreSQL',
    `CELERY_RESULT_BACKEND = "django-db"
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "my shop", "USER": "ann", "PASSWORD": None, "HOST": "127.0.0.1", "PORT": 1, "OPTIONS": {"sslmode": "require"}}}`,
    { celeriac_django_database_url: 'postgres://ann@127.0.0.1:1/my%20shop?sslmode=require' },
  ],
  [
    'a database with a password',
    `CELERY_RESULT_BACKEND = "django_celery_results.backends:DatabaseBackend"
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "shop", "USER": "ann", "PASSWORD": "a@b/c:", "HOST": "127.0.0.1", "PORT": 1}}`,
    { result_backend: 'django-db', celeriac_required_variables: ['CELERIAC_DJANGO_DATABASE_URL'] },
  ],
  [
    "Django's cache",
    `CELERY_RESULT_BACKEND = "django-cache"
CACHES = {"default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": "redis://127.0.0.1:1/3", "KEY_PREFIX": "shop"}}`,
    { result_backend: 'django-cache', celeriac_django_cache_url: 'redis://127.0.0.1:1/3?key_prefix=shop' },
  ],
])('adopt derives the result backend settings for %s', async (_name, settings, expected) => {
  const project = activeProject(findPython() as string);
  project.write('mysite/celery.py', CELERY_PY);
  project.write('mysite/settings.py', `INSTALLED_APPS = ["django_celery_results"]\n${settings}\n`);
  await type(project, 'npx celeriac adopt mysite.celery');
  expect(JSON.parse(project.read('settings.json'))).toMatchObject(expected);
});

test.each([
  ['redis://:hunter2@127.0.0.1:1', ['alias', 'list', 'same']],
  ['redis://127.0.0.1:1/2;redis://127.0.0.1:2/0', ['number', 'option']],
  ['redis+socket:///missing/redis.sock?virtual_host=3', ['socket']],
])('adopt warns of each cache in the database of the broker %s', async (broker, shared) => {
  const project = activeProject(findPython() as string);
  project.write('mysite/celery.py', CELERY_PY);
  project.write(
    'mysite/settings.py',
    `CELERY_BROKER_URL = "${broker}"
def redis(location, **options):
    return {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": location, "OPTIONS": options}
CACHES = {
    "default": {"BACKEND": "django.core.cache.backends.locmem.LocMemCache"},
    "same": redis("redis://127.0.0.1:1/0"),
    "alias": redis("redis://localhost:1"),
    "list": redis(["redis://127.0.0.1:1/0", "redis://127.0.0.1:2/0"]),
    "number": redis("redis://127.0.0.1:1/2"),
    "option": redis("redis://127.0.0.1:1", db="2"),
    "port": redis("redis://127.0.0.1:2/0"),
    "socket": redis("unix:///missing/redis.sock?db=3"),
    "unset": redis(None),
}
`,
  );
  const output = await type(project, 'npx celeriac adopt mysite.celery');
  expect([...output.matchAll(/CACHES\['(\w+)'\]/gu)].map(([, alias]) => alias)).toEqual(shared);
  expect(output).toContain('`cache.clear()` empties the whole database');
});
