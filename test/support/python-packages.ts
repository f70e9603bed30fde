/**
 * If the project's Python environment cannot be installed, `npm test` takes the machine's Celery, which may lack packages.
 * Only then, and never in CI, does the runner allow their tests to be skipped.
 */
import { describe } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { findPython } from './processes.ts';

/** For each package, a statement that fails without it. */
const PROBES = {
  'Celery 5.7': 'import celery; assert celery.VERSION >= (5, 7)',
  PyYAML: 'import yaml',
  msgpack: 'import msgpack',
  brotli: 'import brotli',
  // The package behind this extra depends on the versions of kombu and Python.
  'celery[zstd]': 'from kombu.compression import get_encoder; get_encoder("zstd")',
};

export type PythonPackage = keyof typeof PROBES;

/** Defines a block of tests, or skips it and prints which package it lacks. */
export function describeNeeding(needed: PythonPackage | undefined, name: string, define: () => void): void {
  const maySkip = needed !== undefined && process.env['CELERIAC_TEST_MAY_LACK_PACKAGES'] === 'true';
  const isMissing = maySkip && spawnSync(findPython() as string, ['-c', PROBES[needed]]).status !== 0;
  if (isMissing) process.stderr.write(`SKIP ${name}: this machine's Python lacks ${needed}\n`);
  (isMissing ? describe.skip : describe)(name, define);
}
