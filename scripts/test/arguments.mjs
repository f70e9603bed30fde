/*
 * Parses the arguments of `npm test -- ...`: suite names, test paths, and flags for Jest.
 */

export const SUITES = /** @type {const} */ ([
  ...['static', 'unit', 'golden', 'integration', 'compat', 'interop', 'conformance'],
]);

export const SPEEDS = /** @type {const} */ (['quick', 'long', 'release']);

/** @typedef {typeof SUITES[number]} Suite */
/** @typedef {typeof SPEEDS[number]} Speed files.mjs gives each file its speed. Celery's own suite is long */
/**
 * @typedef {{
 *   suites: Suite[], paths: string[], flags: string[], speeds: Speed[],
 *   release: boolean, changed: boolean, watch: boolean, install: boolean, help: boolean, shard?: string,
 * }} TestRequest
 */

/** Jest's flags that take the next word as their value. */
const WITH_VALUE = new Set(['-t', '--testNamePattern', '--seed', '--testTimeout']);

/**
 * Returns the suite whose folder contains a path.
 * @param {string} path
 */
export function suiteOf(path) {
  const folder = /(?:^|\/)test\/([a-z]+)(?:\/|$)/.exec(path)?.[1];
  return SUITES.find((name) => name === folder);
}

/**
 * Selects all suites, unless a suite or a path is given. A path below test/ selects the suite of its folder. Any other
 * word is a file pattern for all Jest suites. Without `--long`, `--all` or `--release`, only quick tests run, unless a
 * path or a name selects tests. `--watch` implies `--changed`, unless a path or a name selects tests.
 * @param {readonly string[]} words
 * @returns {TestRequest}
 */
export function readArguments(words) {
  /** @type {Set<Suite>} */
  const suites = new Set();
  /** @type {TestRequest} */
  const request = {
    suites: [],
    paths: [],
    flags: [],
    speeds: [],
    release: false,
    changed: false,
    watch: false,
    install: false,
    help: false,
  };
  for (let at = 0; at < words.length; at += 1) {
    const word = /** @type {string} */ (words[at]);
    const suite = SUITES.find((name) => name === word);
    if (word === '--help' || word === '-h') request.help = true;
    else if (word === '--install-redis') request.install = true;
    else if (word === '--changed') request.changed = true;
    else if (word === '--watch') request.watch = true;
    else if (word === '--long') request.speeds = ['long'];
    else if (word === '--all') request.speeds = ['quick', 'long'];
    else if (word === '--release') request.release = true;
    else if (word === '--shard') request.shard = words[(at += 1)] ?? '';
    else if (word.startsWith('--shard=')) request.shard = word.slice('--shard='.length);
    else if (suite) suites.add(suite);
    else if (WITH_VALUE.has(word)) request.flags.push(word, words[(at += 1)] ?? '');
    else if (word.startsWith('-')) request.flags.push(word);
    else request.paths.push(word);
  }
  const ofFolders = request.paths.map(suiteOf);
  // The suite of one path must not hide the files that a pattern beside it matches in other suites.
  if (suites.size > 0 || !ofFolders.includes(undefined)) for (const suite of ofFolders) if (suite) suites.add(suite);
  const isNamed =
    request.paths.length > 0 || request.flags.some((flag) => flag === '-t' || flag === '--testNamePattern');
  if (request.watch && !isNamed) request.changed = true;
  if (request.release) request.speeds = [...SPEEDS];
  if (request.speeds.length === 0) request.speeds = isNamed && !request.changed ? [...SPEEDS] : ['quick'];
  // Lint and Celery's suite have no test files or names to choose from.
  const isNarrowed = isNamed || request.changed;
  request.suites = SUITES.filter((name) => {
    if (suites.size > 0) return suites.has(name);
    if (name === 'static') return !isNarrowed && request.speeds.includes('quick');
    return name !== 'conformance' || (!isNarrowed && request.speeds.includes('long'));
  });
  return request;
}
