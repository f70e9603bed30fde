/*
 * Exits if Node.js is older than `engines` in package.json allows. Import this file first.
 */
const FLOOR = /** @type {const} */ ([20, 19]);
const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);

if (major < FLOOR[0] || (major === FLOOR[0] && minor < FLOOR[1])) {
  process.stderr.write(`celeriac needs Node ${FLOOR.join('.')} or newer; this is ${process.versions.node}.\n`);
  process.exit(1);
}
