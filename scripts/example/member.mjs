/*
 * Starts one process of an example, logs its output to a file, and waits for its ready message.
 */
import { createWriteStream, mkdirSync } from 'node:fs';
import { join, relative } from 'node:path';
import { createInterface } from 'node:readline';
import { BootstrapError } from '../bootstrap/log.mjs';
import { startProgram, stopProgram } from '../bootstrap/processes.mjs';

const READY_LIMIT_MS = 60_000;

/** Matches the ready messages of workers, servers, beat and Flower. Captures the API's and the web page's URL. */
const READY =
  /\bready\b(?: at (?<address>[^\s,]+))?(?:.* (?:page|console) at (?<page>\S+))?|\bbeat: Starting|Visit me at (?<flower>\S+)/u;

/**
 * @param {string} name
 * @param {readonly [string, ...string[]]} command
 * @param {{ cwd: string, env: NodeJS.ProcessEnv, logs: string }} options `logs`: the folder for the log file
 * @returns {Promise<{ name: string, address: string | undefined, page: string | undefined, ended: Promise<string>, stop(): Promise<void> }>}
 *   `ended` resolves with the exit status and the last lines of output
 */
export async function startMember(name, [program, ...args], { cwd, env, logs }) {
  mkdirSync(logs, { recursive: true });
  const path = join(logs, `${name}.log`);
  const file = createWriteStream(path);
  const child = startProgram(program, args, { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] });
  /** @type {string[]} */
  const lastLines = [];
  const lastWords = (/** @type {string} */ what) =>
    `${what}, its log is ${relative(process.cwd(), path)}:\n${lastLines.map((line) => `  ${line}`).join('\n')}`;
  /** @type {Promise<string>} */
  const ended = new Promise((resolve) => {
    child.once('error', (error) => resolve(error.message));
    child.once('close', (code, signal) => resolve(lastWords(`It ended with ${signal ?? `code ${code}`}`)));
  });
  /** @type {Promise<{ address: string | undefined, page: string | undefined }>} */
  const ready = new Promise((resolve) => {
    for (const stream of [child.stdout, child.stderr]) {
      if (!stream) continue;
      createInterface({ input: stream }).on('line', (line) => {
        file.write(`${line}\n`);
        if (lastLines.push(line) > 20) lastLines.shift();
        const groups = READY.exec(line)?.groups;
        if (groups) resolve({ address: groups.address, page: groups.page ?? groups.flower ?? groups.address });
      });
    }
  });
  const stop = async () => {
    // Gives a worker time to finish its running tasks in a warm shutdown.
    await stopProgram(child, { graceMs: 15_000 });
    file.end();
  };
  /** @type {NodeJS.Timeout | undefined} */
  let limit;
  /** @type {Promise<string>} */
  const late = new Promise((resolve) => {
    limit = setTimeout(() => resolve(lastWords(`It did not say so within ${READY_LIMIT_MS / 1000} s`)), READY_LIMIT_MS);
  });
  const outcome = await Promise.race([ready, ended, late]);
  clearTimeout(limit);
  if (typeof outcome === 'string') {
    await stop();
    throw new BootstrapError(`${name} was not ready. ${outcome}`);
  }
  return { name, ...outcome, ended, stop };
}
