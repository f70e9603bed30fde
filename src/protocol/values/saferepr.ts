/**
 * Formats task arguments for the `argsrepr` and `kwargsrepr` headers: Python's repr, truncated to a maximum length and
 * depth. Lengths are counted in code points, as in Python.
 *
 * Counterpart: celery/utils/saferepr.py, 5.7.0, including its quirks; for example, only `'` is escaped in strings. The
 * output must match Celery's exactly, because monitors display it and Flower compares it.
 */
import { types } from 'node:util';
import { dictEntries, isDict, opaqueRepr, scalarRepr, Tuple, wireView } from './python-repr.ts';

/** The default of Celery's `app.amqp.argsrepr_maxsize`. */
const DEFAULT_MAX_LENGTH = 1024;
/** The default of Celery's `task_repr_maxlevels`. */
const MAX_LEVELS = 3;

/** A container that is being printed. */
interface Frame {
  readonly container: object;
  readonly name: 'list' | 'tuple' | 'set' | 'dict';
  readonly open: string;
  readonly close: string;
  /** For a dict, its entries. */
  readonly items: readonly unknown[];
  printed: number;
}

/**
 * @param value the value to format. A `Tuple` is printed as a tuple, an array as a list, and a Map or plain object as a
 * dict.
 * @param maxLength the number of characters after which the output is truncated with `...`, or null for no limit
 * @param maxLevels the maximum nesting depth to print, or null or 0 for no limit
 */
export function saferepr(
  value: unknown,
  maxLength: number | null = DEFAULT_MAX_LENGTH,
  maxLevels: number | null = MAX_LEVELS,
): string {
  // Fast path for numbers, the most common return value of tasks.
  if (typeof value === 'number' && (maxLength === null || maxLength > 0)) {
    return truncate(scalarRepr(value) as string, maxLength);
  }
  const frames: Frame[] = [];
  const ancestors = new Set<object>();
  let text = '';
  let left = maxLength;

  /**
   * Appends a token. Returns false if the length limit has been reached; after that, only closing brackets are added.
   * @param length - its number of characters, if it may have surrogate pairs
   */
  const print = (token: string, length = token.length): boolean => {
    if (left !== null && left <= 0) {
      text += ', ...';
      return false;
    }
    text += token;
    if (left !== null) left -= length;
    return true;
  };

  const printText = (token: string): boolean => print(token, countCharacters(token));

  const printString = (given: string): boolean => {
    if (left !== null && left <= 0) return print('');
    const shown = truncate(given, left);
    const escaped = shown.includes("'") ? shown.replaceAll("'", "\\'") : shown;
    // Counting with the quotes would make V8 copy the text.
    return print(`'${escaped}'`, countCharacters(escaped) + 2);
  };

  const printValue = (given: unknown): boolean => {
    const item = typeof given === 'object' && given !== null ? wireView(given) : given;
    if (typeof item === 'string') return printString(item);
    const scalar = scalarRepr(item);
    if (scalar !== null) return print(truncate(scalar, left));
    if (typeof item !== 'object' || item === null) return printText(truncate(opaqueRepr(item), left));
    if (types.isUint8Array(item)) return printText(left === null || left > 0 ? formatBytes(item, left) : '');

    const frame = frameOf(item);
    if (frame === null) return printText(truncate(opaqueRepr(item), left));
    const { open, close, items, name } = frame;
    // An empty set is printed as the literal `set()`, regardless of the depth limit.
    if (name === 'set' && items.length === 0) return print(truncate('set()', left));
    if (maxLevels !== null && maxLevels > 0 && frames.length >= maxLevels) return print(`${open}...${close}`);
    if (ancestors.has(item)) return print(truncate(`<Recursion on ${name} with id=0>`, left));
    if (!print(open)) return false;
    ancestors.add(item);
    frames.push(frame);
    return true;
  };

  const printEntry = ([key, item]: readonly [unknown, unknown]): boolean => {
    const hasKey = typeof key === 'string' ? printString(key) : printText(saferepr(key, left, maxLevels));
    return hasKey && print(': ') && printValue(item);
  };

  let hasRoom = printValue(value);
  for (let frame = frames.at(-1); hasRoom && frame !== undefined; frame = frames.at(-1)) {
    if (frame.printed >= frame.items.length) {
      frames.pop();
      ancestors.delete(frame.container);
      // All items of this container have been printed. If the length limit is used up, append the closing bracket
      // directly, because `print` would write `, ...` as if items had been left out.
      if (left !== null && left <= 0) text += frame.close;
      else print(frame.close);
    } else {
      const item = frame.items[frame.printed];
      hasRoom = frame.printed++ === 0 || print(', ');
      hasRoom &&= frame.name === 'dict' ? printEntry(item as [unknown, unknown]) : printValue(item);
    }
  }
  return text + frames.reduceRight((brackets, frame) => brackets + frame.close, '');
}

function frameOf(container: object): Frame | null {
  const frame = (name: Frame['name'], open: string, close: string, items: readonly unknown[]): Frame => {
    return { container, name, open, close, items, printed: 0 };
  };
  if (Array.isArray(container)) return frame('list', '[', ']', container);
  if (container instanceof Tuple)
    return frame('tuple', '(', container.items.length === 1 ? ',)' : ')', container.items);
  if (!isDict(container)) return types.isSet(container) ? frame('set', '{', '}', [...container]) : null;
  try {
    return frame('dict', '{', '}', dictEntries(container));
  } catch {
    return null; // a getter of the object threw, so print it without its contents
  }
}

/**
 * Truncates a string at the last space before the limit. Like Celery's truncate in utils/text.py, it also truncates a
 * string that is exactly at the limit.
 */
function truncate(text: string, maxLength: number | null): string {
  if (maxLength === null || maxLength <= 0 || text.length < maxLength) return text;
  const head = firstCharacters(text, maxLength);
  if (head.length === text.length && countCharacters(text) < maxLength) return text;
  const space = head.lastIndexOf(' ');
  return `${space < 0 ? head : head.slice(0, space)}...`;
}

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * Formats bytes as text if they are valid UTF-8, and as hex otherwise. Truncating in the middle of a character makes
 * them invalid.
 */
function formatBytes(bytes: Uint8Array, maxLength: number | null): string {
  const isCut = maxLength !== null && bytes.length > maxLength;
  const shown = isCut ? bytes.subarray(0, maxLength) : bytes;
  let text: string;
  try {
    text = utf8.decode(shown);
  } catch {
    text = Buffer.from(shown).toString('hex');
  }
  return `b'${text}${isCut ? '...' : ''}'`;
}

const HIGH_SURROGATE = /[\ud800-\udbff]/;

/** Counts code points, like Python's `len()`. A surrogate pair counts as one character. */
function countCharacters(text: string): number {
  let count = text.length;
  if (HIGH_SURROGATE.test(text)) for (let i = 0; i + 1 < text.length; i++) if (isPairAt(text, i)) count--;
  return count;
}

function firstCharacters(text: string, count: number): string {
  const head = text.slice(0, count);
  if (!HIGH_SURROGATE.test(head)) return head;
  let end = 0;
  for (let taken = 0; taken < count && end < text.length; taken++) end += isPairAt(text, end) ? 2 : 1;
  return text.slice(0, end);
}

function isPairAt(text: string, i: number): boolean {
  return (text.charCodeAt(i) & 0xfc00) === 0xd800 && (text.charCodeAt(i + 1) & 0xfc00) === 0xdc00;
}

/**
 * Returns true if the producer set a custom repr instead of the real arguments. Some producers write `[1, 2]` instead
 * of `(1, 2)`, which does not count as custom.
 */
export function isCustomRepr(repr: string | null, value: unknown, maxLevels: number | null): boolean {
  if (!repr) return false;
  const plain = saferepr(value, undefined, maxLevels);
  return repr !== plain && repr.slice(1, -1) !== plain.slice(1, -1).replace(/,$/, '');
}
