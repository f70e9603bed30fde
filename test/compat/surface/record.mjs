#!/usr/bin/env node
/** Adds the list of a new release to released.txt: node record.mjs <built checkout> <commit> */
import { surfaceOf } from './list.mjs';
import { readReleases, writeReleases } from './released.mjs';

const [checkout, commit = ''] = process.argv.slice(2);
const releases = readReleases();
if (!/^[\da-f]{7,}$/.test(commit) || releases.has(commit)) {
  process.stderr.write('node record.mjs <built checkout> <commit of a release that is not recorded yet>\n');
  process.exit(2);
}
writeReleases(releases.set(commit, await surfaceOf(checkout)));
