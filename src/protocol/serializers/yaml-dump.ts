/**
 * Writes YAML like PyYAML's safe_dump: block style, sorted keys, ASCII only. Counterpart: yaml/emitter.py and
 * yaml/representer.py, PyYAML 6.0.3.
 *
 * Differs from PyYAML: long lines are not folded, multiline strings are double-quoted, and a repeated value is written
 * twice instead of getting an anchor. The output still parses to the same values.
 */
import { types } from 'node:util';
import { toBuffer } from '../values/bytes.ts';
import { assertEncodable, describe, enterObject, Refusal, withAncestors } from '../values/encodable.ts';
import { encodeTyped } from './json-types.ts';
import { isTooLongInt, formatNumber } from '../values/python-number.ts';
import { dateIsoformat, PlainDate } from '../values/typed-values.ts';
import { resolvePlain } from './yaml-scalar.ts';
import { jsonOf, ownData } from '../../util/values/http-request.ts';
import { append } from '../../util/values/append.ts';

/**
 * Maximum length of a key that is written as `key: value`. Longer ones use YAML's explicit `? key` form. PyYAML's limit
 * is 127, but it counts the implicit `!!str` tag as part of the key.
 */
const MAX_SIMPLE_KEY_LENGTH = 127 - '!!str'.length;
const BASE64_LINE = 76;

/**
 * A serialized YAML node. `head` is the text directly after `-` or `key:`, and is empty for an untagged block
 * collection. `lines` are the lines that follow, not yet indented.
 */
interface RenderedNode {
  readonly head: string;
  readonly lines: readonly string[];
  readonly isSequence?: boolean;
}

/** @throws EncodeError for values that safe_dump also rejects: decimals, UUIDs, times, errors and cycles */
export function dumpYaml(value: unknown): string {
  const { head, lines } = withAncestors((ancestors) => write(value, ancestors));
  if (head === '') return `${lines.join('\n')}\n`;
  if (head === '!!set') return `${[head, ...lines].join('\n')}\n`;
  // If the whole document is one unquoted scalar, such as `42`, end it with YAML's document end marker `...`, as
  // PyYAML does. Values that start with a quote, tag or bracket need no marker.
  const end = /^["'![{]/.test(head) ? [] : ['...'];
  return `${[head, ...indented(lines), ...end].join('\n')}\n`;
}

function write(value: unknown, ancestors: object[]): RenderedNode {
  if (typeof value === 'function' || typeof value === 'symbol')
    throw new Refusal(`${describe(value)} is not serializable`, value);
  if (typeof value !== 'object' || value === null) return { head: scalar(value), lines: [] };
  enterObject(value, ancestors);
  const written = writeObject(value, ancestors);
  ancestors.pop();
  return written;
}

function writeObject(value: object, ancestors: object[]): RenderedNode {
  if (types.isDate(value) || value instanceof PlainDate) return { head: scalar(value), lines: [] };
  if (types.isUint8Array(value)) {
    const base64 = toBuffer(value).toString('base64');
    if (base64 === '') return { head: '!!binary ""', lines: [] };
    return { head: '!!binary |', lines: base64.match(new RegExp(`.{1,${BASE64_LINE}}`, 'g')) ?? [] };
  }
  if (Array.isArray(value)) return writeSequence(value, ancestors);
  if (types.isSet(value)) {
    const { head, lines } = writeMapping(
      Array.from(value as ReadonlySet<unknown>, (key) => [key, null]),
      ancestors,
    );
    return { head: head === '' ? '!!set' : `!!set ${head}`, lines };
  }
  if (types.isMap(value)) return writeMapping([...(value as ReadonlyMap<unknown, unknown>)], ancestors);
  if (encodeTyped(value) !== null) throw new Refusal(`YAML has no type for ${describe(value)}`, value);
  if ('toJSON' in value && typeof value.toJSON === 'function') {
    return write(jsonOf(value), ancestors);
  }
  if (types.isBoxedPrimitive(value)) return write(value.valueOf(), ancestors);
  assertEncodable(value);
  return writeMapping(Object.entries(ownData(value)), ancestors);
}

function writeSequence(items: readonly unknown[], ancestors: object[]): RenderedNode {
  if (items.length === 0) return { head: '[]', lines: [] };
  const lines: string[] = [];
  for (const item of items) append(lines, withIndicator('- ', write(item, ancestors)));
  return { head: '', lines, isSequence: true };
}

function writeMapping(entries: readonly (readonly [unknown, unknown])[], ancestors: object[]): RenderedNode {
  const present = entries.filter(([, item]) => item !== undefined);
  if (present.length === 0) return { head: '{}', lines: [] };
  if (present.every(([key]) => typeof key === 'string')) {
    present.sort(([a], [b]) => ((a as string) < (b as string) ? -1 : 1)); // safe_dump does not sort mixed key types either
  }
  const lines: string[] = [];
  for (const [key, item] of present) {
    const keyText = scalar(key);
    const value = write(item, ancestors);
    if (!isSimpleKey(key)) {
      lines.push(`? ${keyText}`);
      append(lines, withIndicator(': ', value));
    } else if (value.head !== '') {
      lines.push(`${keyText}: ${value.head}`);
      append(lines, indented(value.lines));
    } else {
      lines.push(`${keyText}:`);
      append(lines, value.isSequence ? value.lines : indented(value.lines));
    }
  }
  return { head: '', lines };
}

function isSimpleKey(key: unknown): boolean {
  return typeof key !== 'string' || (key.length <= MAX_SIMPLE_KEY_LENGTH && /^[^\n\u0085\u2028\u2029]+$/.test(key));
}

/** Returns the lines of a node, prefixed with a two-character indicator such as `- ` or `: `. */
function withIndicator(indicator: string, { head, lines }: RenderedNode): string[] {
  if (head !== '') return [indicator + head, ...indented(lines)];
  return [indicator + (lines[0] ?? ''), ...indented(lines.slice(1))];
}

const indented = (lines: readonly string[]): string[] => lines.map((line) => `  ${line}`);

function scalar(value: unknown): string {
  if (typeof value === 'string') return stringScalar(value);
  if (value === null || value === undefined) return 'null';
  if (typeof value === 'boolean') return String(value);
  if (typeof value === 'number') return numberScalar(value);
  if (typeof value === 'bigint') {
    if (isTooLongInt(value)) throw new Refusal('the integer has too many digits for Python', value);
    return value.toString();
  }
  if (value instanceof PlainDate) return value.toString();
  if (types.isDate(value)) {
    const text = dateIsoformat(value, ' ');
    if (text === null) throw new Refusal('the Date is invalid or outside the years 1 to 9999', value);
    return text;
  }
  throw new Refusal(`${describe(value)} cannot be a key`, value);
}

function numberScalar(value: number): string {
  if (Number.isNaN(value)) return '.nan';
  if (!Number.isFinite(value)) return value < 0 ? '-.inf' : '.inf';
  const text = formatNumber(value);
  return text.includes('.') ? text : text.replace('e', '.0e'); // YAML 1.1 floats require a decimal point
}

const SHORT_ESCAPES = new Map([
  ['\0', '0'],
  ['\u0007', 'a'],
  ['\b', 'b'],
  ['\t', 't'],
  ['\n', 'n'],
  ['\u000b', 'v'],
  ['\f', 'f'],
  ['\r', 'r'],
  ['\u001b', 'e'],
  ['"', '"'],
  ['\\', '\\'],
  ['\u0085', 'N'],
  ['\u00a0', '_'],
  ['\u2028', 'L'],
  ['\u2029', 'P'],
]);

function escapeCharacter(character: string): string {
  const short = SHORT_ESCAPES.get(character);
  if (short !== undefined) return `\\${short}`;
  const code = character.codePointAt(0) ?? 0;
  const hex = code.toString(16).toUpperCase();
  if (code <= 0xff) return `\\x${hex.padStart(2, '0')}`;
  return code <= 0xffff ? `\\u${hex.padStart(4, '0')}` : `\\U${hex.padStart(8, '0')}`;
}

function stringScalar(text: string): string {
  if (!/^[ -~]*$/.test(text)) return `"${text.replace(/["\\]|[^ -~]/gu, escapeCharacter)}"`;
  return isPlain(text) ? text : `'${text.replaceAll("'", "''")}'`;
}

/**
 * Returns true if a printable ASCII string can be written without quotes in block style and still be parsed as a
 * string.
 */
function isPlain(text: string): boolean {
  if (text.startsWith('---') || text.startsWith('...') || text.startsWith(' ') || text.endsWith(' ')) return false;
  if (/^(?:[#,[\]{}&*!|>'"%@`]|[-?:](?: |$))/.test(text)) return false;
  if (/:(?: |$)| #/.test(text)) return false;
  return resolvePlain(text) === 'str';
}
