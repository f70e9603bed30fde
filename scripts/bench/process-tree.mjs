/**
 * Starts a worker in its own process group, and measures and kills it together with its descendants. Linux only.
 *
 * CPU is utime + stime + cutime + cstime of every live process in the tree, from /proc/<pid>/stat. The time of a reaped
 * child moves into its parent's cutime, so none is lost between samples. Memory is PSS (smaps_rollup), which counts a
 * page shared by n processes as 1/n each and is therefore fair to prefork.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { startProgram } from '../bootstrap/processes.mjs';
import { cleanPythonEnv } from '../bootstrap/python-interpreter.mjs';

/** Makes Node.js print one line for each garbage collection, from which `promotedBytes` is read. */
export const TRACE_GC = '--trace-gc-nvp';

let ticksPerSecond;
function microsecondsPerTick() {
  ticksPerSecond ??= Number(execFileSync('getconf', ['CLK_TCK'], { encoding: 'utf8' })) || 100;
  return 1e6 / ticksPerSecond;
}

/** @returns {{ parent: number, group: number, ticks: number } | undefined} undefined when the process is gone */
function readStat(pid) {
  let text;
  try {
    text = readFileSync(`/proc/${pid}/stat`, 'latin1');
  } catch {
    return undefined;
  }
  // The command name may contain spaces and parentheses, so parse after the last parenthesis, from field 3 (state).
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  const ticks = [14, 15, 16, 17].reduce((sum, field) => sum + Number(fields[field - 3]), 0);
  return { parent: Number(fields[1]), group: Number(fields[2]), ticks };
}

/** Returns the stats of `root`, its live descendants and the other members of its process group. */
function statsOf(root) {
  if (root === undefined) return new Map();
  const all = new Map();
  for (const name of readdirSync('/proc')) {
    const pid = Number(name);
    if (!Number.isInteger(pid)) continue;
    const stat = readStat(pid);
    if (stat !== undefined) all.set(pid, stat);
  }
  const isOurs = (pid) => {
    for (let at = pid; at > 1; at = all.get(at)?.parent ?? 0) if (at === root) return true;
    return all.get(pid)?.group === root;
  };
  return new Map([...all].filter(([pid]) => isOurs(pid)));
}

/** Returns the CPU microseconds of the process `root` and its tree, in steps of a clock tick (10 ms). */
export function cpuMicrosecondsOf(root) {
  let ticks = 0;
  for (const stat of statsOf(root).values()) ticks += stat.ticks;
  return ticks * microsecondsPerTick();
}

function mebibytesOf(pid, field, file = 'smaps_rollup') {
  const text = readFileSync(`/proc/${pid}/${file}`, 'latin1');
  return Number(new RegExp(`^${field}:\\s+(\\d+) kB`, 'm').exec(text)?.[1]) / 1024;
}

/** Returns the environment without Celery and Redis settings, which would redirect a contender. */
export function cleanEnv() {
  return Object.fromEntries(Object.entries(cleanPythonEnv()).filter(([name]) => !/^(CELERY|REDIS)_/.test(name)));
}

export class ProcessTree {
  #child;
  #exited;
  #output = '';

  /**
   * @param {{ file: string, args: string[], env?: Record<string, string>, cwd?: string }} command
   */
  constructor({ file, args, env, cwd }) {
    // startProgram creates a process group, and kills it however the benchmark exits.
    this.#child = startProgram(file, args, {
      cwd,
      env: { ...cleanEnv(), ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    // Always drain the output, since a full pipe would block the worker. Keep its tail for error messages.
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      createInterface({ input: stream }).on('line', (line) => {
        const promoted = /\bpromoted(?:=|":)(\d+)/.exec(line)?.[1];
        if (promoted === undefined) this.#output = `${this.#output}${line}\n`.slice(-4000);
        else this.promotedBytes = (this.promotedBytes ?? 0) + Number(promoted);
      });
    }
    this.#exited = new Promise((resolve) => {
      this.#child.once('error', (error) => resolve(String(error)));
      this.#child.once('exit', (code, signal) => resolve(`exit code ${code ?? signal}`));
    });
    void this.#exited.then((how) => {
      this.endedBy = how;
    });
  }

  /** The exit reason, or undefined while the process runs. */
  endedBy;
  /** The bytes that have moved into V8's old generation. Undefined without `TRACE_GC`. */
  promotedBytes;

  /** The most recent output. */
  get output() {
    return this.#output.trim();
  }

  /** Throws if the worker has exited. */
  assertAlive() {
    if (this.endedBy !== undefined) throw new Error(`the worker exited (${this.endedBy}): ${this.output.slice(-600)}`);
  }

  /** Rejects when the worker exits; never resolves. */
  async untilDeath() {
    await this.#exited;
    this.assertAlive();
  }

  #stats() {
    return statsOf(this.#child.pid);
  }

  /** CPU microseconds used by the whole tree since it started. */
  cpuMicroseconds() {
    return cpuMicrosecondsOf(this.#child.pid);
  }

  /** Anonymous memory of the whole tree in MiB. Unlike PSS, it does not depend on other processes. */
  anonymousMebibytes() {
    return this.pssMebibytes('Pss_Anon');
  }

  /** Proportional set size of the whole tree in MiB; NaN if the kernel does not report it. */
  pssMebibytes(field = 'Pss') {
    let sum = 0;
    for (const pid of this.#stats().keys()) {
      try {
        sum += mebibytesOf(pid, field);
      } catch {
        if (pid === this.#child.pid) return Number.NaN;
      }
    }
    return sum;
  }

  /** Starts the period that `peakMebibytes` covers. */
  resetPeak() {
    for (const pid of this.#stats().keys()) writeFileSync(`/proc/${pid}/clear_refs`, '5');
  }

  /** The highest PSS: the present one, plus what each process has returned since the kernel saw its highest RSS. */
  peakMebibytes() {
    const returned = (pid) => mebibytesOf(pid, 'VmHWM', 'status') - mebibytesOf(pid, 'VmRSS', 'status');
    return [...this.#stats().keys()].reduce((sum, pid) => sum + returned(pid), this.pssMebibytes());
  }

  /** Proportional set size of each process below the root in MiB. */
  childrenMebibytes() {
    return [...this.#stats().keys()].filter((pid) => pid !== this.#child.pid).map((pid) => mebibytesOf(pid, 'Pss'));
  }

  /** Returns the number of processes in the tree. */
  size() {
    return this.#stats().size;
  }

  /** Kills the tree and waits for the root to exit, so that it cannot slow the next contender. */
  async stop() {
    for (const pid of this.#stats().keys()) {
      try {
        process.kill(pid, 'SIGKILL');
      } catch {
        // The process has already exited.
      }
    }
    await Promise.race([this.#exited, sleep(5000)]);
  }
}
