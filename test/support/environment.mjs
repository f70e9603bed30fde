/*
 * Jest's environment for Node.js, with quick access to JavaScript's built-ins. Each test file runs in a context of
 * node:vm, where every read of a global such as `Math` calls into C++. Constants of the same names are read directly.
 * Timers and `Date` are not listed, because tests replace them. The environment also runs the cleanups of fixture.ts,
 * and reports the file's CPU time, which shows whether a slow file computes or waits.
 */
import { existsSync, readFileSync } from 'node:fs';
import { runInContext } from 'node:vm';
import * as encoding from '@exodus/bytes/encoding-lite.js';
import { TestEnvironment } from 'jest-environment-node';
import { note } from '../../scripts/test/journal.mjs';
import { CleanupScopes } from './cleanup-scopes.mjs';

const BUILT_INS = `Array, ArrayBuffer, BigInt, Boolean, Buffer, DataView, Error, JSON, Map, Math, Number, Object, Promise,
  Reflect, RegExp, Set, String, Symbol, Uint8Array, WeakMap`;

/**
 * With NODE_EXTRA_CA_CERTS, each start of Node.js parses all certificates, which can triple its start-up time.
 * So only the tests that install packages from a registry pass it on.
 */
const EXTRA_CERTIFICATES = process.env.NODE_EXTRA_CA_CERTS;
const INSTALLS_PACKAGES = /\/test\/interop\/(?:docs|examples)\//u;

/** Returns the CPU time of this process and of its descendants that have ended. Only Linux reports the latter. */
function readCpuSeconds() {
  if (!existsSync('/proc/self/stat')) return undefined;
  // utime, stime, cutime and cstime, in hundredths of a second. The name before them may contain spaces.
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1).split(' ');
  return fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0) / 100;
}

export default class Environment extends TestEnvironment {
  #cleanups = new CleanupScopes();
  #cpuSecondsBefore = readCpuSeconds();
  #file;

  constructor(config, context) {
    if (EXTRA_CERTIFICATES !== undefined && INSTALLS_PACKAGES.test(context.testPath))
      process.env.NODE_EXTRA_CA_CERTS = EXTRA_CERTIFICATES;
    else delete process.env.NODE_EXTRA_CA_CERTS;
    super(config, context);
    this.#file = context.testPath;
  }

  async setup() {
    await super.setup();
    runInContext(`const { ${BUILT_INS} } = globalThis;`, this.getVmContext());
    this.global[Symbol.for('@exodus/bytes')] = encoding;
    // A worker in this process reports its uptime, which would otherwise include that of all earlier test files.
    const startedAt = process.uptime();
    this.global.process.uptime = () => process.uptime() - startedAt;
    this.global.addTestCleanup = (close, options) => this.#cleanups.add(close, options);
  }

  handleTestEvent(event, state) {
    return this.#cleanups.handle(event, state);
  }

  async teardown() {
    // A file that throws while it loads gets no events. It has already failed, so further errors are dropped.
    await this.#cleanups.leave();
    await super.teardown();
    if (this.#cpuSecondsBefore !== undefined)
      note({ event: 'cpu', file: this.#file, cpuSeconds: readCpuSeconds() - this.#cpuSecondsBefore });
  }
}
