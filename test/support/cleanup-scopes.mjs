/*
 * Runs the cleanups that cleanup.ts registers. The file, each running `describe` block and the running test have a scope.
 * This code follows Jest's events, because hooks cannot observe nested blocks or run after all other hooks. It is loaded
 * outside the test's context, so fake timers do not affect it.
 */

const CLOSE_TIMEOUT_MS = 60_000;

export class CleanupScopes {
  /** The cleanups of each open scope, outermost first. Each list runs from its end. */
  #scopes = [[]];

  add(close, { isLast, isForFile }) {
    const scope = this.#scopes.at(isForFile ? 0 : -1);
    // Created here, so that its stack shows where the resource was opened.
    const timeout = new Error(`a cleanup did not finish within ${CLOSE_TIMEOUT_MS} ms`);
    const index = isLast ? scope.findLastIndex((cleanup) => cleanup.isLast) + 1 : scope.length;
    scope.splice(index, 0, { close, isLast, timeout });
  }

  async handle({ name, test, describeBlock }, state) {
    // Concurrent tests overlap, so they use the scope of their block.
    if (test?.concurrent) return;
    if (name === 'test_started') this.#scopes.push([]);
    if (name === 'test_done') test.errors.push(...(await this.leave()));
    // The root block has no parent. Its scope is the file's, which is already open while the file loads.
    if (name === 'run_describe_start' && describeBlock.parent) this.#scopes.push([]);
    if (name === 'run_describe_finish') state.unhandledErrors.push(...(await this.leave()));
  }

  /** Runs the cleanups of the innermost scope, and returns their errors. */
  async leave() {
    const scope = this.#scopes.at(-1);
    const errors = [];
    while (scope.length > 0) await run(scope.pop()).catch((error) => errors.push(error));
    if (this.#scopes.length > 1) this.#scopes.pop();
    return errors;
  }
}

async function run({ close, timeout }) {
  let timer;
  try {
    await Promise.race([close(), new Promise((_, reject) => (timer = setTimeout(reject, CLOSE_TIMEOUT_MS, timeout)))]);
  } finally {
    clearTimeout(timer);
  }
}
