/*
 * Runs Jest until every test file has a result. A file that hangs or crashes Jest counts as failed, and a new Jest
 * process runs the remaining files. Jest's own report goes to the terminal.
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { BootstrapError } from '../bootstrap/log.mjs';
import { hasEnded, startProgram, killGroup } from '../bootstrap/processes.mjs';
import { inCache, inRoot } from '../bootstrap/paths.mjs';
import { run } from '../bootstrap/run.mjs';
import { clock, JOURNAL, readJournal } from './journal.mjs';

/** How long Jest may take to exit after its last test. A socket that a test left open keeps it alive. */
const LINGER_MS = 20_000;

/** Tests have their own timeouts. Only a file that blocks its process, or whose hook never ends, reaches this one. */
const FILE_LIMIT_MS = 20 * 60_000;

/**
 * @typedef {import('./journal.mjs').FileResult} FileResult
 * @typedef {{
 *   projects: readonly string[], paths?: readonly string[], files?: readonly string[], flags?: readonly string[],
 *   workers: number, env: NodeJS.ProcessEnv, config?: string, fileLimitMs?: number, lingerMs?: number, quiet?: boolean,
 *   paced?: boolean, onProgress?: (results: ReadonlyMap<string, FileResult>) => void,
 * }} JestRequest `paths`: patterns; `files`: exactly these; `quiet`: without jest's report; `paced`: uses all workers
 *   only while the machine is idle (pacing.mjs); `onProgress`: is called several times a second
 */

/**
 * @param {JestRequest} request
 * @returns {Promise<Map<string, FileResult>>} by the file's path
 * @throws {BootstrapError} if Jest fails and no test file can be the cause
 */
export async function runJest(request) {
  /** @type {Map<string, FileResult>} */
  const results = new Map();
  for (let { files } = request; ;) {
    const { journal, problem, suspects } = await runOnce({
      ...request,
      ...(files && { files }),
      onProgress: (ended) => request.onProgress?.(new Map([...results, ...ended])),
    });
    for (const [file, result] of journal.ended) results.set(file, result);
    if (problem === undefined) return results;
    if (suspects.length === 0) throw new BootstrapError(`jest for ${request.projects.join(' and ')}: ${problem}`);
    for (const file of suspects) {
      const { passed, failed, skipped } = results.get(file)?.tally ?? { passed: 0, failed: 0, skipped: 0 };
      results.set(file, { tally: { passed, failed: failed + 1, skipped }, failure: problem });
    }
    files = journal.isComplete ? [] : (await listFiles(request)).filter((file) => !results.has(file));
    if (files.length === 0) return results;
  }
}

/** @param {JestRequest} request */
function argumentsOf({ projects, paths = [], files, flags = [], config }) {
  // prettier-ignore
  return [
    inRoot('node_modules', 'jest', 'bin', 'jest.js'), ...(config === undefined ? [] : ['--config', config]),
    '--selectProjects', ...projects, '--passWithNoTests', ...flags,
    ...(files ? ['--runTestsByPath', '--', ...files] : paths.length > 0 ? ['--', ...paths] : []),
  ];
}

/** @param {JestRequest} request */
async function listFiles(request) {
  const [program, ...args] = argumentsOf(request);
  const { stdout } = await run(process.execPath, [/** @type {string} */ (program), '--listTests', '--json', ...args], {
    cwd: inRoot(),
    env: request.env,
  });
  return /** @type {string[]} */ (JSON.parse(stdout));
}

/**
 * @param {JestRequest} request
 * @returns {Promise<{ journal: import('./journal.mjs').Journal, problem?: string, suspects: string[] }>}
 *   `problem`: why Jest itself failed; `suspects`: the files that may have caused it
 */
async function runOnce(request) {
  const { projects, workers, env, fileLimitMs = FILE_LIMIT_MS, lingerMs = LINGER_MS, quiet = false } = request;
  const path = inCache('test', `${projects.join('+')}.${process.pid}.jsonl`);
  mkdirSync(inCache('test'), { recursive: true });
  writeFileSync(path, '');
  const [program, ...args] = argumentsOf(request);
  // Reporters are called in order, so the journal records a file's start after the pacing has allowed it.
  const pacing = request.paced ? [inRoot('scripts', 'test', 'pacing.mjs')] : [];
  const reporters = [...pacing, 'default', inRoot('scripts', 'test', 'journal-reporter.mjs')];
  // prettier-ignore
  const words = [
    /** @type {string} */ (program), ...reporters.flatMap((reporter) => ['--reporters', reporter]),
    ...(workers === 1 ? ['--runInBand'] : ['--maxWorkers', String(workers)]), ...args,
  ];
  const nodeOptions = [env.NODE_OPTIONS, '--experimental-vm-modules', '--disable-warning=ExperimentalWarning'];
  const child = startProgram(process.execPath, words, {
    cwd: inRoot(),
    env: { ...env, NODE_OPTIONS: nodeOptions.filter(Boolean).join(' '), [JOURNAL]: path },
    stdio: ['ignore', 'ignore', quiet ? 'ignore' : 'inherit'],
  });
  try {
    const killed = await waitForEnd(child, path, { ...request, fileLimitMs, lingerMs });
    const journal = readJournal(readFileSync(path, 'utf8'));
    if (killed !== undefined) return { journal, ...killed };
    if (!journal.isComplete) {
      return {
        journal,
        problem: `jest ended in the middle, with ${endOf(child)}`,
        suspects: [...journal.running.keys()],
      };
    }
    const hasFailed = [...journal.ended.values()].some(({ tally }) => tally.failed > 0);
    if (child.exitCode === 0 || hasFailed) return { journal, suspects: [] };
    return {
      journal,
      problem: `no test failed, but jest ended with ${endOf(child)}`,
      suspects: [...journal.ended.keys()],
    };
  } finally {
    rmSync(path, { force: true });
  }
}

/** @param {import('node:child_process').ChildProcess} child */
const endOf = ({ signalCode, exitCode }) => signalCode ?? `code ${exitCode}`;

/**
 * @param {import('node:child_process').ChildProcess} child
 * @param {string} path
 * @param {JestRequest & { fileLimitMs: number, lingerMs: number }} request
 * @returns {Promise<{ problem: string, suspects: string[] } | undefined>} the reason, if Jest had to be killed
 */
async function waitForEnd(child, path, { fileLimitMs, lingerMs, onProgress }) {
  let text = '';
  let toldAt = clock();
  while (!hasEnded(child)) {
    const now = clock();
    const news = readFileSync(path, 'utf8');
    if (news !== text) [text, toldAt] = [news, now];
    const { ended, running, isComplete } = readJournal(text);
    onProgress?.(ended);
    const hung = [...running].filter(([, since]) => now - since > fileLimitMs).map(([file]) => file);
    const isStuck = running.size === 0 && now - toldAt > (isComplete ? lingerMs : FILE_LIMIT_MS);
    if (hung.length > 0 || isStuck) {
      killGroup(child, 'SIGKILL');
      while (!hasEnded(child)) await sleep(20);
      return isComplete
        ? { problem: 'jest did not end after its last test: something was left open', suspects: [...ended.keys()] }
        : { problem: `still running after ${Math.round(fileLimitMs / 1000)} s`, suspects: hung };
    }
    await sleep(200);
  }
  return undefined;
}
