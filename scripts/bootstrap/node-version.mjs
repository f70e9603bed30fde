/*
 * Exits if Node.js is older than `engines` in package.json allows. Import this file first.
 */
const FLOOR = 26;

if (Number.parseInt(process.versions.node, 10) < FLOOR) {
  process.stderr.write(`celeriac needs Node ${FLOOR} or newer; this is ${process.versions.node}.\n`);
  process.exit(1);
}
