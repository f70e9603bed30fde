#!/usr/bin/env node
/**
 * Compares a checkout with the released version: node compare.mjs <built checkout>
 * Exits with 1 unless breaks.txt lists exactly the facts that disappeared or became stricter. New facts pass.
 */
import { readFileSync } from 'node:fs';
import { judge, linesOf } from '../lib/breaks.mjs';
import { surfaceOf } from './list.mjs';

const read = (lines) => {
  const facts = new Map();
  for (const line of lines) {
    const [key, tags = '', text = ''] = line.split('\t');
    facts.set(key, { tags: new Set(tags.split(' ')), text });
  }
  return facts;
};

/** Splits a union type into its normalized members. */
function parts(text) {
  const found = [];
  let depth = 0;
  let quote = '';
  let part = '';
  for (let at = 0; at < text.length; at += 1) {
    const char = text[at];
    if (quote !== '') {
      if (char === quote) quote = '';
    } else if (`'"\``.includes(char)) quote = char;
    else if ('([{<'.includes(char)) depth += 1;
    else if (')]}'.includes(char) || (char === '>' && text[at - 1] !== '=')) depth -= 1;
    if (char === '|' && depth === 0 && quote === '') {
      found.push(part.trim());
      part = '';
    } else part += char;
  }
  found.push(part.trim());
  // true | false is boolean; quotes and line breaks do not matter.
  return new Set(found.filter(Boolean).map((one) => one.replaceAll('"', "'").replace(/(?<=[[(<]) | (?=[\])])/g, '')));
}
const PRIMITIVE = /^(null|undefined|void|unknown|any|string|number|boolean|bigint|symbol|object|array|integer)$/;
const WIDE = new Set(['any', 'unknown']);
const isLiteral = (part) => /^('.*'|-?[\d.]+|true|false)$/.test(part);
const typeOfLiteral = (part) => (part.startsWith("'") ? 'string' : /^(true|false)$/.test(part) ? 'boolean' : 'number');

/** Splits a union type, and expands the members that are named unions. */
function spelled(text, facts, depth = 0) {
  const found = new Set();
  for (const part of parts(text)) {
    const alias =
      depth < 4 && /^~?\w+(#\d+)?$/.test(part)
        ? (facts.get(`type ${part}`) ?? facts.get(`type celeriac ${part}`))
        : undefined;
    if (alias?.text.startsWith('type ') && !/ extends | keyof /.test(alias.text))
      for (const one of spelled(alias.text.slice(5), facts, depth + 1)) found.add(one);
    else found.add(part);
  }
  return found;
}

/** Compares an input type: each member of the old union must still be accepted. */
function narrower(before, next) {
  if ([...next].some((part) => WIDE.has(part))) return [];
  const isTaken = (part) => {
    if (next.has(part) || part === 'undefined' || (isLiteral(part) && next.has(typeOfLiteral(part)))) return true;
    const [, item] = part.match(/^(?:readonly )?(.+)\[\]$/) ?? [];
    return item !== undefined && (next.has(`readonly ${item}[]`) || next.has(`Iterable<${item}>`));
  };
  return [...before].filter((part) => !isTaken(part));
}

/** Compares an output type: it must gain no member that a program cannot expect. New literals and named types are allowed. */
function wider(before, next) {
  if ([...before].some((part) => WIDE.has(part))) return [];
  const gained = [...next].filter((part) => !before.has(part) && !(isLiteral(part) && before.has(typeOfLiteral(part))));
  const isReplaced = gained.length > 0 && ![...before].some((part) => next.has(part));
  return gained.filter((part) => isReplaced || PRIMITIVE.test(part));
}

const ENTRIES = ['celeriac', 'celeriac/testing', 'celeriac/celery-node'];
const escaped = (text) => text.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&');

/**
 * Returns the old facts with the current type names. A type that was not exported (~Name) may have been renamed or
 * exported, so it is identified by where it is used.
 */
function renamed(old, now) {
  const names = new Map();
  const NAME = /~[A-Za-z]\w*(#\d+)?/g;
  const rename = (text) => text.replace(NAME, (name) => names.get(name) ?? name);
  /** The key of an exported type includes its entry point. */
  const renameKey = (key) => {
    const next = rename(key);
    const [, name, rest] = next === key ? [] : (next.match(/^type (\w+)(.*)$/) ?? []);
    if (name === undefined) return next;
    const entry = ENTRIES.find((one) => now.has(`type ${one} ${name}`));
    return entry === undefined ? next : `type ${entry} ${name}${rest}`;
  };
  for (let before = -1; before !== names.size;) {
    before = names.size;
    for (const [key, { text }] of old) {
      const next = now.get(renameKey(key));
      const from = text.match(NAME);
      if (next === undefined || next.text === text || from === null) continue;
      const form = text.split(NAME).filter((_, index) => index % 2 === 0);
      const found = next.text.match(new RegExp(`^${form.map(escaped).join('(~?[A-Za-z]\\w*(?:#\\d+)?)')}$`));
      from.forEach((name, index) => {
        const to = found?.[index + 1];
        if (to !== undefined && to !== name && !names.has(name)) names.set(name, to);
      });
    }
  }
  return new Map([...old].map(([key, { tags, text }]) => [renameKey(key), { tags, text: rename(text) }]));
}

/** Returns the facts that disappeared or became stricter, a line for each. */
function compare(oldLines, nowLines) {
  const now = read(nowLines);
  const old = renamed(read(oldLines), now);
  const faults = [];
  const gone = [];
  for (const [key, { tags, text }] of old) {
    if (tags.has('note')) continue;
    const next = now.get(key);
    if (next === undefined) {
      // Removing a bound or an error response breaks no program.
      if (tags.has('min') || tags.has('max') || /^http .* [45]\d\d$/.test(key)) continue;
      // Report a removed item once, without its members.
      if (!gone.some((one) => key.startsWith(one) && /^[.(=~ [:]/.test(key.slice(one.length)))) {
        gone.push(key);
        faults.push(`gone ${key}`);
      }
      continue;
    }
    const change = `${key}: ${text} -> ${next.text}`;
    if (tags.has('in') && tags.has('optional') && next.tags.has('required'))
      faults.push(`stricter ${key}: must be given now`);
    if (tags.has('out') && !tags.has('in') && tags.has('required') && next.tags.has('optional'))
      faults.push(`stricter ${key}: may be missing now`);
    if (next.text === text) continue;
    if (tags.has('same')) faults.push(`changed ${change}`);
    else if (tags.has('arguments')) {
      const [before, after] = [text, next.text].map((words) => words.split(' ').filter(Boolean));
      if (
        after.some((word, index) => word.startsWith('<') && !before[index]?.startsWith('<')) ||
        after.length < before.length
      )
        faults.push(`stricter ${change}`);
    } else if (tags.has('min') || tags.has('max')) {
      if (tags.has('min') ? Number(next.text) > Number(text) : Number(next.text) < Number(text))
        faults.push(`stricter ${change}`);
    } else if (tags.has('kinds')) {
      const words = (kinds) => new Set(kinds.match(/"[^"]*"|[\w/*.-]+/g) ?? []);
      const lost = [...words(text)].filter(
        (word) => !words(next.text).has(word) && !['a', 'an', 'or', 'of', 'one', 'any', 'must', 'be'].includes(word),
      );
      if (lost.length > 0 && !/^any value/.test(next.text)) faults.push(`narrower ${change}`);
    } else {
      // Only the type of a parameter counts, not its name.
      const typeOf = (whole) => whole.replace(/^(\.\.\.)?\w+: /, '').replace(/^type /, '');
      const before = spelled(typeOf(text), old);
      const after = spelled(typeOf(next.text), now);
      if (text.startsWith('...') && !next.text.startsWith('...')) faults.push(`stricter ${change}`);
      if (tags.has('in'))
        for (const part of narrower(before, after))
          faults.push(`narrower ${key}: no longer takes ${part} (now ${typeOf(next.text)})`);
      if (tags.has('out'))
        for (const part of wider(before, after))
          faults.push(`changed ${key}: may give ${part} now (was ${typeOf(text)})`);
    }
  }
  for (const [key, { tags, text }] of now) {
    if (old.has(key)) continue;
    // A new required member breaks the programs that use its owner.
    const owner = key.replace(/(\(\d+\)|\.[^.()]+|\[\]\.[^.]+)$/, '');
    const isOfOldOwner = owner !== key && old.has(owner);
    if (tags.has('in') && tags.has('required') && isOfOldOwner)
      faults.push(`stricter ${key}: new, and must be given (${text})`);
    if ((tags.has('min') || tags.has('max')) && old.has(key.replace(/ \w+$/, '')))
      faults.push(`stricter ${key}: new limit ${text}`);
  }
  return faults;
}

const [checkout] = process.argv.slice(2);
if (checkout === undefined) {
  process.stderr.write('node compare.mjs <built checkout>\n');
  process.exit(2);
}
const linesIn = (name) => linesOf(readFileSync(new URL(name, import.meta.url), 'utf8'));
const released = linesIn('released.txt');
const found = compare(released, await surfaceOf(checkout)).map((fault) => `surface ${fault.trim()}`);
const accepted = linesIn('accepted.txt').map((line) => line.trim());
// Only the comparison of two types' texts can be mistaken. An item that is gone is gone.
const harmless = found.filter((one) => accepted.includes(one) && /^surface (narrower|changed) type /.test(one));
const differences = found.filter((one) => !harmless.includes(one));
const faults = [
  ...judge(differences, ['surface ']),
  ...accepted
    .filter((line) => !harmless.includes(line))
    .map((line) => `Delete this line of accepted.txt, because no type has such a difference:\n${line}`),
];
for (const fault of faults) console.log(fault);
console.log(
  `${released.length} facts compared, ${differences.length} differ, ${faults.length === 0 ? 'all as listed' : 'not as listed'}`,
);
process.exitCode = faults.length === 0 ? 0 : 1;
