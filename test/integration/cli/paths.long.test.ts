/** A wrong path or encoding ends every command with one sentence, which names the file and the fault. */
import { beforeAll, expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { gzipSync } from 'node:zlib';
import { tempFolder, useRedis } from '../../support/fixture.ts';

const dist = join(import.meta.dirname, '..', '..', '..', 'dist');
const APP = `import { Celeriac } from '${pathToFileURL(join(dist, 'index.js')).href}';
  export const app = new Celeriac('shop');`;

const server = useRedis();
let folder: string;

beforeAll(() => {
  folder = tempFolder();
  mkdirSync(join(folder, 'folder'));
  const files = {
    'tasks.mjs': APP,
    'utf16.mjs': Buffer.from(`\uFEFF${APP}`, 'utf16le'),
    'latin1.txt': Buffer.from('NAME=Müller\n', 'latin1'),
    'jobs.gz': gzipSync('{}'),
    empty: '',
  };
  for (const [name, content] of Object.entries(files)) writeFileSync(join(folder, name), content);
});

function celeriac(line: string): { status: number | null; stdout: string; stderr: string } {
  const args = [join(dist, 'cli', 'main.js'), '-b', server.url, '--result-backend', server.url, ...line.split(' ')];
  // The runner's own variables would each get a warning as an unknown setting.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('CELERIAC_TEST_')));
  return spawnSync(process.execPath, args, { env, cwd: folder, encoding: 'utf8', timeout: 120_000 });
}

const NO_FOLDER = /the folder \S*missing does not exist/u;
const THROUGH_FILE = /a file is in the place of a folder/u;

test.each<[line: string, reason: RegExp]>([
  ['-A utf16.mjs worker', /utf16\.mjs is UTF-16/u],
  ['--config utf16.mjs worker', /utf16\.mjs is UTF-16/u],
  ['--config empty/settings.yaml worker', /empty\/settings\.yaml/u],
  ['--env-file latin1.txt worker', /latin1\.txt, line 1: this is not valid UTF-8/u],
  ['--workdir missing worker', /missing: it does not exist/u],
  ['worker -f missing/log', NO_FOLDER],
  ['worker --pidfile missing/pid', NO_FOLDER],
  ['worker --pidfile empty/pid', THROUGH_FILE],
  ['worker --statedb missing/state', NO_FOLDER],
  ['beat -s missing/schedule', NO_FOLDER],
  ['events --camera missing.mjs', /missing\.mjs: there is no such module/u],
  ['init empty/shop', THROUGH_FILE],
  ['graph canvas folder', /folder: it is a folder/u],
  ['graph canvas empty', /JSON/u],
  ['python-stub -o missing/stub.py', NO_FOLDER],
  ['adopt shop --python missing/python', NO_FOLDER],
  ['jobs export -o missing/jobs.jsonl', NO_FOLDER],
  ['jobs import jobs.jsnol', /jobs\.jsnol: it does not exist/u],
  ['jobs import folder', /folder: it is a folder/u],
  ['jobs import jobs.gz', /jobs\.gz is compressed/u],
  ['manager --port 99999', /It must be a port/u],
])('celeriac %s fails with a one-line error', (line, reason) => {
  const { status, stderr } = celeriac(line);
  expect(stderr.trimEnd().split('\n')).toEqual([expect.stringMatching(reason)]);
  expect(status).toBeGreaterThan(0);
});

test('the manager fails with a one-line error if its port is in use', () => {
  const { status, stderr } = celeriac(`manager --open-access --port ${server.port}`);
  expect([status, stderr]).toEqual([1, expect.stringMatching(/^Error: .*address already in use.*\n$/u)]);
});

test('jobs import accepts an empty file', () => {
  expect(celeriac('jobs import empty')).toMatchObject({ status: 0, stdout: '0 jobs imported, 0 already existed\n' });
});
