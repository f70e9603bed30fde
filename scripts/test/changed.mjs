/*
 * Finds the files that differ from `main`, and their tests. Following all imports would not narrow the choice: nearly
 * every test loads most of src, or starts a worker from dist. So tests are found by their folders, which mirror src.
 */
import { existsSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { BootstrapError, reasonOf } from '../bootstrap/log.mjs';
import { inRoot } from '../bootstrap/paths.mjs';
import { run } from '../bootstrap/run.mjs';
import { suiteOf } from './arguments.mjs';
import { speedOf } from './files.mjs';
import { modulesOf, readModule } from './imports.mjs';

/** Folders whose tests with servers are in a folder of another name. */
const OTHER_MIRRORS = { 'src/worker/pool/': 'integration/pools', 'src/console/': 'interop/monitoring' };

const AFFECTS_ALL = /^(?:package(?:-lock)?\.json|jest\.config\.mjs|tsconfig.*\.json|test\/support\/environment\.mjs)$/;

/**
 * Returns the files that differ from where this branch left `main`, whether they are committed, changed, new or deleted.
 *
 * @param {string} [cwd] - the checkout
 * @returns {Promise<string[]>} paths in the checkout
 */
export async function changedFiles(cwd = inRoot()) {
  const git = async (/** @type {string[]} */ ...args) => (await run('git', args, { cwd })).stdout;
  const base = await git('merge-base', 'HEAD', 'main')
    .catch(() => git('merge-base', 'HEAD', 'origin/main'))
    .catch((/** @type {unknown} */ error) => {
      throw new BootstrapError(
        `--changed and --watch need a Git checkout with the branch main (${reasonOf(error)}). Name the tests by a path.`,
      );
    });
  const lists = await Promise.all([
    git('diff', '--name-only', '--no-renames', '--relative', '-z', base.trim()),
    git('ls-files', '--others', '--exclude-standard', '-z'),
  ]);
  return [...new Set(lists.join('').split('\0'))].filter(Boolean).sort();
}

/**
 * Returns the test files that concern a changed file.
 *
 * @param {string} path - in the checkout
 * @param {readonly string[]} tests - the absolute paths to choose from
 */
export function testsOf(path, tests) {
  const file = inRoot(path);
  if (AFFECTS_ALL.test(path)) return tests.filter((test) => speedOf(test) === 'quick');
  if (path.endsWith('.test.ts')) return tests.filter((test) => test === file);
  if (path.startsWith('test/') && !path.endsWith('.md')) return tests.filter((test) => uses(test, file));
  return tests.filter(
    (test) =>
      readModule(test).imports.includes(file) ||
      (path.endsWith('.md') && test === inRoot('test', 'unit', 'docs.test.ts')) ||
      (!/^src\/.*\.md$/.test(path) && mirrorsOf(path, suiteOf(relative(inRoot(), test)) ?? '').includes(dirname(test))),
  );
}

/**
 * Returns true if a test imports a file of test/, or may load it: data lies beside its test, or is named in it.
 * @param {string} test
 * @param {string} file
 */
function uses(test, file) {
  if (file.endsWith('.ts') && modulesOf(test).includes(file)) return true;
  if (file.endsWith('.ts') && !file.startsWith(inRoot('test', 'fixtures'))) return false;
  if (file.startsWith(`${dirname(test)}/`)) return true;
  return modulesOf(test).some((module) => readModule(module).text.includes(basename(file, '.py')));
}

/**
 * Returns the folders of a suite that mirror a file's folder or, failing that, its nearest parent.
 * @param {string} path
 * @param {string} suite
 */
function mirrorsOf(path, suite) {
  let folder = dirname(path.replace(/^src\//, ''));
  while (folder !== '.' && !existsSync(inRoot('test', suite, folder))) folder = dirname(folder);
  const others = Object.entries(OTHER_MIRRORS).flatMap(([from, to]) => (path.startsWith(from) ? to : []));
  return [...(folder === '.' ? [] : [join(suite, folder)]), ...others].map((each) => inRoot('test', each));
}
