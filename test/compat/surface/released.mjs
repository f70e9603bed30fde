/**
 * Reads and writes released.txt, the lists of all releases. Each fact is stored once, in the section of the releases
 * that have it. A section starts with a line such as `@ b8a4c1d 04f51eb`.
 */
import { readFileSync, writeFileSync } from 'node:fs';

const FILE = new URL('released.txt', import.meta.url);
const HEADER = '# Written by record.mjs. A line that starts with @ names the releases that have the facts below it.';

/** Returns the facts of each release by its commit, the oldest release first. */
export function readReleases() {
  const releases = new Map();
  let commits = [];
  for (const line of readFileSync(FILE, 'utf8').split('\n')) {
    if (line.startsWith('@ ')) {
      commits = line.split(' ').slice(1);
      for (const commit of commits) if (!releases.has(commit)) releases.set(commit, []);
    } else if (line !== '' && !line.startsWith('#')) for (const commit of commits) releases.get(commit).push(line);
  }
  // The comparison expects an item before its members.
  for (const facts of releases.values()) facts.sort();
  return releases;
}

/** @param releases - as `readReleases` returns them */
export function writeReleases(releases) {
  const commitsOf = new Map();
  for (const [commit, facts] of releases) {
    for (const fact of facts) commitsOf.set(fact, `${commitsOf.get(fact) ?? '@'} ${commit}`);
  }
  // The first section names all releases, and so records their order.
  const sections = new Map([[`@ ${[...releases.keys()].join(' ')}`, []]]);
  for (const [fact, commits] of commitsOf) {
    if (!sections.has(commits)) sections.set(commits, []);
    sections.get(commits).push(fact);
  }
  const texts = [...sections].map(([commits, facts]) => [commits, ...facts.sort()].join('\n'));
  writeFileSync(FILE, `${[HEADER, ...texts].join('\n\n')}\n`);
}
