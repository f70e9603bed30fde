/*
 * Provides Celery's own integration suite, for the versions that have a baseline in test/conformance. A baseline
 * records each test's outcome with a Python worker. The tests are fetched from the source distribution on PyPI into the
 * cache, and never committed.
 */
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { log } from '../bootstrap/log.mjs';
import { inCache, inRoot } from '../bootstrap/paths.mjs';
import { findPip } from '../bootstrap/pip.mjs';
import { findPython } from '../bootstrap/python-interpreter.mjs';
import { run } from '../bootstrap/run.mjs';

/** @typedef {{ test: string, outcome: string, seconds: number, note: string }} Result `test`: `file.py::class::name` */

/** @param {string} path */
export function readResults(path) {
  const lines = readFileSync(path, 'utf8').trimEnd().split('\n').slice(1);
  return lines.map((line) => {
    const [test = '', outcome = '', seconds = '', note = ''] = line.split('\t');
    return { test, outcome, seconds: Number(seconds), note };
  });
}

const folderOf = (/** @type {string} */ version) => inRoot('test', 'conformance', `celery-${version}`);

export const hasBaseline = (/** @type {string} */ version) => existsSync(folderOf(version));

/** @param {string} version */
export function baselineOf(version) {
  const folder = folderOf(version);
  return { excluded: join(folder, 'excluded.tsv'), baseline: readResults(join(folder, 'baseline.tsv')) };
}

/**
 * Downloads Celery's source tree unless it is cached, and returns its path.
 * @param {string} version
 */
export async function fetchSuite(version) {
  const folder = inCache('conformance');
  const tree = join(folder, `celery-${version}`);
  if (existsSync(join(tree, 't', 'integration'))) return tree;
  mkdirSync(folder, { recursive: true });
  log.step('conform', `fetching the source distribution of Celery ${version}`);
  const python = await findPython();
  if ('missing' in python) throw new Error(`the suite needs python3: ${python.missing}`);
  const pip = await findPip(python, log);
  const wanted = ['download', '--quiet', '--no-deps', '--no-binary', 'celery', `celery==${version}`, '-d', folder];
  await run(pip.command, [...pip.args, ...wanted], { env: pip.env });
  await run('tar', ['xzf', join(folder, `celery-${version}.tar.gz`), '-C', folder]);
  return tree;
}
