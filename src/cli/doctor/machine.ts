/** Checks whether a worker started in the current environment would fit within the available CPUs and memory. */
import { readFileSync } from 'node:fs';
import { getHeapStatistics } from 'node:v8';
import type { Config } from '../../config/config.ts';
import { usableCpus } from '../../util/system/cpus.ts';
import { memoryLimit } from '../../util/system/memory-limit.ts';
import { withCommand } from '../../util/values/command-advice.ts';
import { tryOr } from '../../util/values/try-or.ts';
import { defaultConcurrency, poolNamed, TYPICAL_BYTES, type PoolName } from '../../worker/pool/create.ts';
import { delays, loses, surprises, type Finding } from './finding.ts';

export interface MachineFacts {
  readonly pool: PoolName;
  readonly concurrency: number;
  readonly cpus: number;
  /** The container's memory limit, or null if there is no limit. */
  readonly memoryBytes: number | null;
  /** The estimated memory usage of one process that has loaded the app. */
  readonly processBytes: number;
  /** The maximum heap size of one Node.js process. */
  readonly heapLimitBytes: number;
}

/**
 * Maximum recommended number of child processes or threads per CPU. Above this, CPU-bound tasks mostly wait for CPU
 * time.
 */
const MAX_CHILDREN_PER_CPU = 4;
const MEBIBYTE = 1024 * 1024;

export function machineFacts(config: Config): MachineFacts {
  const pool = poolNamed(config.workerPool) ?? 'async';
  return {
    pool,
    concurrency: config.workerAutoscaleMax ?? config.workerConcurrency ?? defaultConcurrency(pool),
    cpus: usableCpus(),
    memoryBytes: memoryLimit(),
    processBytes: Math.max(TYPICAL_BYTES, anonymousRssBytes()),
    heapLimitBytes: getHeapStatistics().heap_size_limit,
  };
}

export function machineFindings(facts: MachineFacts): Finding[] {
  return [...heapFindings(facts), ...poolFindings(facts)];
}

function heapFindings({ memoryBytes, heapLimitBytes }: MachineFacts): Finding[] {
  if (memoryBytes === null || heapLimitBytes < memoryBytes) return [];
  const half = mebibytes(memoryBytes / 2);
  return [
    surprises(
      withCommand(
        `Node.js lets its heap grow to ${mebibytes(heapLimitBytes)} MiB, and the container has ${mebibytes(memoryBytes)}: the kernel may kill the worker before garbage is collected. Limit the heap to ${half} MiB`,
        `NODE_OPTIONS="--max-semi-space-size=8 --max-old-space-size=${half}"`,
      ),
    ),
  ];
}

function poolFindings({ pool, concurrency, cpus, memoryBytes, processBytes }: MachineFacts): Finding[] {
  if (pool !== 'prefork' && pool !== 'threads') return [];
  const findings: Finding[] = [];
  // Estimate the total memory: one copy of the app for each child process or thread, plus one for the worker's main
  // process.
  const needed = (concurrency + 1) * processBytes;
  const children = `${concurrency} ${pool === 'prefork' ? 'processes' : 'threads'}`;
  if (memoryBytes !== null && needed > memoryBytes) {
    findings.push(
      loses(
        `${children} and their worker need about ${mebibytes(needed)} MiB, and the container has ${mebibytes(memoryBytes)}: when memory runs out, the kernel kills them and their running tasks. Lower worker_concurrency, or raise the memory limit`,
      ),
    );
  }
  if (concurrency > cpus * MAX_CHILDREN_PER_CPU) {
    findings.push(
      delays(
        `${children} share ${cpus} CPUs: lower worker_concurrency, or use the async pool if tasks mostly wait for I/O`,
      ),
    );
  }
  return findings;
}

/** Returns this process's anonymous resident memory. That excludes the Node.js binary, which all processes share. */
function anonymousRssBytes(): number {
  const status = tryOr(() => readFileSync('/proc/self/status', 'latin1'), '');
  return Number(/^RssAnon:\s+(\d+)/mu.exec(status)?.[1] ?? 0) * 1024;
}

function mebibytes(bytes: number): number {
  return Math.round(bytes / MEBIBYTE);
}
