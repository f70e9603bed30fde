/** Reads breaks.txt, and judges differences from the released version by it. README.md describes the file. */
import { readFileSync } from 'node:fs';

/** The changelog's entry that has the upgrade steps. */
const VERSION = '3.0.0';
const SEPARATOR = ' ## ';

const read = (path) => readFileSync(new URL(path, import.meta.url), 'utf8');

/** Returns the lines of a text that are neither empty nor comments. */
export const linesOf = (text) => text.split(/\r?\n/).filter((line) => line !== '' && !line.startsWith('#'));

/** Returns the bold sentences that begin the bullets of an entry. A bullet with nothing after it has no upgrade step. */
function boldSentences(changelog) {
  const entry = changelog.split(/^## /m).find((section) => section.split(/\s/, 1)[0] === VERSION) ?? '';
  const bullets = entry.match(/^- .*(?:\r?\n +.+)*/gm) ?? [];
  return bullets.flatMap((bullet) => {
    const [, bold, rest] =
      bullet
        .replace(/\s+/g, ' ')
        .trim()
        .match(/^- \*\*(.+?)\*\*(.*)/) ?? [];
    return rest ? bold : [];
  });
}

/** Returns each listed difference, and as `fault` why its line does not lead to an upgrade step. */
export function readBreaks(text = read('../breaks.txt'), changelog = read('../../../CHANGELOG.md')) {
  const sentences = boldSentences(changelog);
  return linesOf(text).map((line) => {
    const [difference, words = ''] = line.split(SEPARATOR).map((part) => part.trim());
    if (!/^(surface|program) /.test(difference))
      return { difference, fault: 'begins with neither "surface" nor "program"' };
    if (words === '') return { difference, fault: `has no words after "${SEPARATOR}"` };
    const { length } = sentences.filter((sentence) => sentence.includes(words));
    if (length === 1) return { difference };
    const fault = `needs one bullet of ${VERSION} in CHANGELOG.md that begins with a bold sentence with "${words}" and goes on to its upgrade step, but there are ${length}`;
    return { difference, fault };
  });
}

/**
 * Returns what is wrong with breaks.txt as lines to print, and none if it lists exactly these differences.
 *
 * @param scopes - how the differences begin that the caller has looked for, such as `surface `
 */
export function judge(differences, scopes, breaks = readBreaks()) {
  const listed = breaks.filter(({ difference }) => scopes.some((scope) => difference.startsWith(scope)));
  const unlisted = differences.filter((one) => !listed.some(({ difference }) => difference === one));
  const stale = listed.filter(({ difference }) => !differences.includes(difference));
  const section = (title, lines) => (lines.length === 0 ? [] : [title, ...new Set(lines), '']);
  return [
    ...section(
      'Undo these differences, or add them to test/compat/breaks.txt:',
      unlisted.map((difference) => `${difference}${SEPARATOR}<words of its bold sentence in CHANGELOG.md>`),
    ),
    ...section(
      'Delete these lines of test/compat/breaks.txt, because there is no such difference:',
      stale.map(({ difference }) => difference),
    ),
    ...section(
      'Correct these lines of test/compat/breaks.txt:',
      breaks.flatMap(({ difference, fault }) => (fault === undefined ? [] : `${difference}\n  ${fault}`)),
    ),
  ];
}
