/** `celeriac adopt --check` fails while a migrated task lags behind its Python task, and passes if nothing changed. */
import { describe, expect, test } from '@jest/globals';
import { existsSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { adoptedApp, COMMAND, Project, type Ended } from '../../support/adopting.ts';
import { findPython } from '../../support/processes.ts';
import { FORMAT_15, RELEASE, releasedCheckout, testWithRelease } from '../../support/released.ts';

const UNCHANGED = { code: 0, stdout: 'The Python app has not changed.\n', stderr: '' };

let project: Project;

function writeApp(code: string): void {
  project.write(
    'shop.py',
    `from celery import Celery\napp = Celery('shop', broker='redis://127.0.0.1:1/0')\n${code}\n`,
  );
}

function adopt(flags: readonly string[] = [], env = {}, command = COMMAND): Promise<Ended> {
  const words = ['adopt', 'shop', '--out', 'worker', '--python', findPython() as string, ...flags];
  return project.run(process.execPath, [command, ...words], env);
}

describe('migrated tasks', () => {
  const FILE = 'worker/moved/resize.ts';
  const resize = (options: string, parameters = 'path'): void =>
    writeApp(`@app.task(${options})\ndef resize(${parameters}): pass`);

  test('a task that changed in Python gets a .new file, and --check fails until that file is deleted', async () => {
    project = new Project();
    resize('max_retries=5, acks_late=True');
    await adopt(['--task', 'shop.resize']);
    const written = project.read(FILE).replace('isWritten = false', 'isWritten = true');
    const renamed = 'worker/moved/images.ts';
    project.write(FILE, written);
    renameSync(project.path(FILE), project.path(renamed));

    resize('max_retries=8');
    const changes = ['max_retries was 5, and is now 8', 'acks_late was true, and is now not set'];
    const outdated = await adopt(['--check']);
    expect(outdated.code).toBe(1);
    for (const change of changes) expect(outdated.stderr).toContain(`${renamed} is out of date: ${change}`);
    expect((await adopt()).stdout).toContain(`Merge ${renamed}.new into it`);

    // A second change adds to those that are not merged yet, even after a run that did not find the task.
    writeApp('');
    await adopt();
    resize('max_retries=8', 'path, width=800');
    changes.push('the parameter list was (path), and is now (path, width: number = 800)');
    const { stdout } = await adopt(['--task', 'shop.resize']);
    for (const text of [stdout, project.read(`${renamed}.new`)])
      for (const change of changes) expect(text).toContain(change);
    expect(project.read(`${renamed}.new`)).toContain('maxRetries: 8,');
    expect([project.read(renamed), existsSync(project.path(FILE))]).toEqual([written, false]);
    expect(await adopt(['--check'])).toMatchObject({
      code: 1,
      stderr: `${renamed}.new is not merged yet. Merge it into ${renamed}, then delete it\n`,
    });

    rmSync(project.path(`${renamed}.new`));
    expect(await adopt(['--check'])).toEqual(UNCHANGED);
  });

  test('adopt regenerates an unedited skeleton, and keeps its file if Python renames the task', async () => {
    project = new Project();
    resize('max_retries=5');
    await adopt(['--task', 'shop.resize']);
    resize('max_retries=8');
    expect((await adopt()).stdout).toContain(`written ${FILE}`);
    expect(project.read(FILE)).toContain('maxRetries: 8,');
    expect(existsSync(project.path(`${FILE}.new`))).toBe(false);

    resize("name='images.resize'");
    const { stdout } = await adopt(['--task', 'images.resize']);
    expect(stdout).toContain(`${FILE}, although Python no longer has the task shop.resize`);
    expect(stdout).toContain('written worker/moved/resize-2.ts');
  });

  test('adopt tracks a task whose name is in a constant, overwrites no unrelated file, and remembers an unmerged .new file', async () => {
    project = new Project();
    resize('max_retries=5');
    project.write(FILE, 'export const helper = 1;\n');
    expect((await adopt(['--task', 'shop.resize'])).stdout).toContain('written worker/moved/resize-2.ts');
    const code = project.read('worker/moved/resize-2.ts').replaceAll(/'shop\.resize[^']*'/gu, 'RESIZE');
    project.write('worker/moved/resize-2.ts', code);
    expect((await adopt()).stdout).toContain('shop.resize is not registered until');

    const names = 'worker/moved/names.ts';
    project.write(names, "export const RESIZE = 'shop.resize';\n");
    renameSync(project.path('worker/moved/resize-2.ts'), project.path('worker/moved/images.ts'));
    resize('max_retries=8');
    expect((await adopt(['--check'])).stderr).toContain(`${names} is out of date: max_retries was 5, and is now 8`);
    await adopt();
    renameSync(project.path(names), project.path('worker/moved/constants.ts'));
    await adopt();
    expect(await adopt(['--check'])).toMatchObject({
      code: 1,
      stderr: `${names}.new is not merged yet. Merge it into the file of its task, then delete it\n`,
    });
  });

  test('--check reports a changed parameter default only for a migrated task', async () => {
    project = new Project();
    const withDefaults = (moved: string, other: string): void =>
      writeApp(`@app.task\ndef resize(to='${moved}'): pass\n@app.task\ndef export(to='${other}'): pass`);
    withDefaults('/a', '/a');
    await adopt(['--task', 'shop.resize']);
    withDefaults('/a', '/b');
    expect(await adopt(['--check'])).toEqual(UNCHANGED);
    withDefaults('/b', '/a');
    expect((await adopt(['--check'])).stderr).toContain(`${FILE} is out of date: the parameter list was`);
  });

  testWithRelease.each([
    ['1.4.6', FORMAT_15],
    ['2.0.0', RELEASE],
  ])('a task adopted by %s passes --check, and gets a .new file only when it changes', async (_version, commit) => {
    project = new Project({
      STORE_BROKER: 'redis://127.0.0.1:1/0',
      STORE_BACKEND: 'redis://127.0.0.1:1/1',
      STORE_LOCKS: 'redis://127.0.0.1:1/2',
    });
    const source = adoptedApp('store').replaceAll('store.', 'shop.');
    project.write('shop.py', source);
    const released = join(await releasedCheckout(commit), 'dist', 'cli', 'main.js');
    expect(await adopt(['--task', 'shop.resize', '--task', 'video.cut'], {}, released)).toMatchObject({ code: 0 });
    project.write(FILE, project.read(FILE).replace('isWritten = false', 'isWritten = true'));
    expect(await adopt(['--check'])).toEqual(UNCHANGED);

    project.write('shop.py', source.replace('max_retries=5', 'max_retries=8'));
    const { stderr } = await adopt(['--check']);
    expect(stderr).toContain(`${FILE} is out of date: max_retries was 5, and is now 8`);
    await adopt();
    expect(project.read(`${FILE}.new`)).toContain('maxRetries: 8,');
    expect(existsSync(project.path('worker/moved/cut.ts.new'))).toBe(false);
  });
});

test("adopt --check ignores reordered or random values in Python's settings, but fails if task_routes patterns change order", async () => {
  project = new Project();
  writeApp(`import os, random
from celery.schedules import crontab
from kombu import Queue
def order(*items, by='REVERSE'):
    return items[::-1] if os.environ.get(by) else items
names = [f'shop.t{i}' for i in range(20)]
for name in order(*names):
    @app.task(name=name, autoretry_for=order(OSError, KeyError))
    def run(sizes=dict(order(('a', 1), ('b', 2)))): pass
def share(name, *args, **kwargs):
    return {'queue': 'a'} if random.random() < 0.5 else None
patterns = order(('shop.t1*', 'a'), ('shop.*', 'b'), by='SWAP')
app.conf.update(
    accept_content=order('json', 'yaml'),
    broker_transport_options=dict(order(('visibility_timeout', 60), ('sep', ':'))),
    task_queues=[Queue(name) for name in order('a', 'b', 'celery')],
    task_routes=[dict(order(('shop.t2', 'a'), ('shop.t3', 'b')) + patterns[:1]), share, dict(patterns)],
    task_annotations={name: dict(order(('trail', False), ('on_success', run), ('on_retry', run))) for name in order(*names[:2])},
    beat_schedule={name: {'task': name, 'schedule': crontab(minute=hash(name) % 60)} for name in order(*names)},
)`);
  const unset = { PYTHONHASHSEED: undefined };
  await adopt(['--task', 'shop.t0'], unset);
  project.write('worker/settings.json', `${project.read('worker/settings.json')}\n`);
  project.write('worker/moved/t0.ts', '// done');

  expect(await adopt(['--check'], { REVERSE: '1', PYTHONHASHSEED: '7' })).toEqual(UNCHANGED);
  expect((await adopt([], { REVERSE: '1', ...unset })).stdout).not.toMatch(/\.new|written/u);
  expect(await adopt(['--check'], { SWAP: '1' })).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('the setting task_routes has changed'),
  });
});
