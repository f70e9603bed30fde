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
exports.msgpackr = once(() => require('msgpackr'));
exports.suncalc = once(() => require('suncalc'));
exports.winston = once(() => require('winston'));
exports.yaml = once(() => require('yaml'));
exports.zod = once(() => require('zod'));
