/** Runs the synapse example once, and checks its output and log. */
import { beforeAll, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { exampleWarnings } from '../../support/usage-warnings.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const logOf = (name: string): string => readFileSync(join(root, '.cache', 'example', 'synapse', `${name}.log`), 'utf8');

let printed: string;
beforeAll(async () => {
  const words = ['scripts/example/main.mjs', 'synapse', '--once', '--no-build'];
  // This rejects unless the exit code is 0.
  const run = await promisify(execFile)(process.execPath, words, {
    cwd: root,
    env: { ...process.env, NODE_OPTIONS: '' },
  });
  printed = run.stdout;
});

test('a job resumes from its checkpoint after a pause from Python and after one over HTTP', () => {
  const [, first, second] = /paused by Python +(\d) of 9 [^]*paused over HTTP +(\d) of 9 /.exec(printed) ?? [];
  expect(Number(first)).toBeGreaterThan(0);
  expect(Number(second)).toBeGreaterThan(Number(first));
});

test('in the synapse example, no attribute is processed twice, despite pauses and a model outage', () => {
  const log = logOf('data-worker');
  expect(log).toContain("InternalServerError('503 The model is overloaded')");
  const done = [...log.matchAll(/\d rules for (\w+)/g)].map(([, attribute]) => attribute);
  expect(done).toEqual(
    ['customer_id', 'name', 'birth_date', 'email', 'phone', 'country', 'status', 'opened_on', 'credit_limit'], // prettier-ignore
  );
});

test("the synapse example's report counts the rows that violate each data rule", () => {
  expect(printed).toMatch(/customer_id +unique +100 rows/);
  expect(printed).toMatch(/name +filled +67 rows/);
  expect(printed).toMatch(/country +one_of +112 rows/);
  expect(printed).toMatch(/birth_date +matches +107 rows/);
  expect(printed).toContain('16 of 17 rules are broken. Look at country first.');
  expect(printed).toMatch(/Customers to look at: (C\d{5}(, )?){20,}/);
});

test('each task runs in the queue of its route', () => {
  expect(logOf('data-worker')).not.toContain('app.tasks.llm.summarize_report[');
  expect(logOf('llm-worker')).toMatch(/llm.summarize_report\[.*succeeded/);
  expect(logOf('data-worker')).toMatch(/sample_selection.intelligent_sample\[.*succeeded/);
  expect(logOf('llm-worker')).not.toContain('app.tasks.data_profiling.execute_rules[');
});

test("the synapse example's periodic health check finds its two workers", () => {
  expect(printed).toMatch(/healthy: (data|llm)@\S+, (data|llm)@/);
});

test('the synapse example causes no warning about its use of celeriac', () => {
  expect(exampleWarnings('synapse')).toEqual([]);
});
