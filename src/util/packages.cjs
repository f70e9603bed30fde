/*
 * Lazily loads packages that most programs never need. This file is CommonJS because only `require` loads a package
 * synchronously, and bundlers can still resolve it.
 */

/**
 * @template T
 * @param {() => T} load
 */
function once(load) {
  /** @type {T | undefined} */
  let loaded;
  return () => (loaded ??= load());
}

exports.acorn = once(() => require('acorn'));
exports.dotenv = once(() => require('dotenv'));
exports.encoding = once(() => require('@exodus/bytes/encoding-lite.js'));
exports.msgpackr = once(() => require('msgpackr'));
exports.strftime = once(() => require('strftime'));
exports.suncalc = once(() => require('suncalc'));
exports.winston = once(() => require('winston'));
exports.yaml = once(() => require('yaml'));
exports.zod = once(() => require('zod'));

// In an ES module, esbuild replaces `require` with a stub that throws "Dynamic require" unless there is a global one.
// ioredis needs it as it loads, so the build imports this file first. Any other program keeps its globals.
try {
  require('node:events');
} catch {
  const main = process.getBuiltinModule('path').resolve(process.argv[1] ?? 'main');
  globalThis.require = process.getBuiltinModule('module').createRequire(main);
}
