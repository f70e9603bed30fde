/*
 * Jest's environment for Node.js, with quick access to JavaScript's built-ins. Each test file runs in a context of
 * node:vm, where every read of a global such as `Math` calls into C++. Constants of the same names are read directly.
 * Timers and `Date` are not listed, because tests replace them. The environment also runs the cleanups of fixture.ts.
 */
import { runInContext } from 'node:vm';
import { TestEnvironment } from 'jest-environment-node';
import { CleanupScopes } from './cleanup-scopes.mjs';

const BUILT_INS = `Array, ArrayBuffer, BigInt, Boolean, Buffer, DataView, Error, JSON, Map, Math, Number, Object, Promise,
  Reflect, RegExp, Set, String, Symbol, Uint8Array, WeakMap`;

/**
 * With NODE_EXTRA_CA_CERTS, each start of Node.js parses all certificates, which can triple its start-up time.
 * So only the tests that install packages from a registry pass it on.
 */
const EXTRA_CERTIFICATES = process.env.NODE_EXTRA_CA_CERTS;
const INSTALLS_PACKAGES = /\/test\/interop\/(?:docs|examples)\//u;

export default class Environment extends TestEnvironment {
  #cleanups = new CleanupScopes();

  constructor(config, context) {
    if (EXTRA_CERTIFICATES !== undefined && INSTALLS_PACKAGES.test(context.testPath))
      process.env.NODE_EXTRA_CA_CERTS = EXTRA_CERTIFICATES;
    else delete process.env.NODE_EXTRA_CA_CERTS;
    super(config, context);
  }

  async setup() {
    await super.setup();
    runInContext(`const { ${BUILT_INS} } = globalThis;`, this.getVmContext());
    this.global.addTestCleanup = (close, options) => this.#cleanups.add(close, options);
  }

  handleTestEvent(event, state) {
    return this.#cleanups.handle(event, state);
  }

  async teardown() {
    // A file that throws while it loads gets no events. It has already failed, so further errors are dropped.
    await this.#cleanups.leave();
    await super.teardown();
  }
}
