/**
 * Parses JSON from a Python worker so that it can be displayed as Python would display it. For example, `120.0` stays
 * `120.0` instead of becoming `120`. Use this only for printing; protocol/serializers/json.ts decodes values for all
 * other uses.
 */
import { floatRepr } from '../../protocol/values/python-number.ts';
import { isDict, pyRepr } from '../../protocol/values/python-repr.ts';

class Float {
  readonly value: number;
  constructor(value: number) {
    this.value = value;
  }
}

/**
 * Matches a JSON string or number. Strings are matched too, so that digits inside them are not mistaken for numbers.
 */
const TOKEN = /"(?:[^"\\]|\\.)*"|-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?/gsu;
const FLOAT = '\u0000float';
const BIGINT = '\u0000int';

/**
 * Parses JSON, preserving floats and large integers.
 *
 * @param fallback - the value to return if `JSON.parse` rejects the input, as it does for Python's NaN and Infinity.
 */
export function readWireJson(text: string, fallback: unknown): unknown {
  const marked = text.replace(TOKEN, (token) => {
    if (token.startsWith('"')) return token;
    if (/[.eE]/u.test(token)) return `{${JSON.stringify(FLOAT)}:${token}}`;
    return token.length < 16 ? token : `{${JSON.stringify(BIGINT)}:"${token}"}`;
  });
  try {
    return JSON.parse(marked, (_key, value: unknown) => {
      if (typeof value !== 'object' || value === null) return value;
      const { [FLOAT]: float, [BIGINT]: int } = value as Record<string, unknown>;
      if (typeof float === 'number') return new Float(float);
      return typeof int === 'string' ? BigInt(int) : value;
    });
  } catch {
    return fallback;
  }
}

/** Formats a value like Python's `str()`: a string is returned unchanged, and any other value as its repr. */
export function pythonStr(value: unknown): string {
  return typeof value === 'string' ? value : pythonRepr(value);
}

export function pythonRepr(value: unknown): string {
  if (value instanceof Float) return floatRepr(value.value);
  if (Array.isArray(value)) return `[${value.map(pythonRepr).join(', ')}]`;
  if (typeof value === 'object' && value !== null && isDict(value))
    return `{${Object.entries(value)
      .map(([key, item]) => `${pyRepr(key)}: ${pythonRepr(item)}`)
      .join(', ')}}`;
  return pyRepr(value);
}

/** Formats a value like Python's `json.dumps(value)`. */
export function dumpJson(value: unknown): string {
  return dump(value, { indent: 0, isSorted: false }, '');
}

/** Formats a value like Python's `json.dumps(value, sort_keys=True, indent=4)`. */
export function dumpPrettyJson(value: unknown): string {
  return dump(value, { indent: 4, isSorted: true }, '');
}

interface Style {
  readonly indent: number;
  readonly isSorted: boolean;
}

function dump(value: unknown, style: Style, margin: string): string {
  if (value instanceof Float) return floatRepr(value.value);
  if (typeof value === 'bigint') return String(value);
  if (typeof value === 'string') return quoted(value);
  if (typeof value !== 'object' || value === null) return JSON.stringify(value ?? null);
  const inner = margin + ' '.repeat(style.indent);
  if (Array.isArray(value)) {
    return bracketed(
      '[]',
      value.map((item) => dump(item, style, inner)),
      style,
      margin,
    );
  }
  const entries = Object.entries(value).filter(([, item]) => item !== undefined);
  if (style.isSorted) entries.sort(([a], [b]) => (a < b ? -1 : 1));
  return bracketed(
    '{}',
    entries.map(([key, item]) => `${quoted(key)}: ${dump(item, style, inner)}`),
    style,
    margin,
  );
}

function bracketed(brackets: string, items: readonly string[], { indent }: Style, margin: string): string {
  const [open = '', close = ''] = brackets;
  if (items.length === 0) return brackets;
  if (indent === 0) return open + items.join(', ') + close;
  const inner = `\n${margin}${' '.repeat(indent)}`;
  return `${open}${inner}${items.join(`,${inner}`)}\n${margin}${close}`;
}

/** Quotes a string as JSON, escaping all non-ASCII characters as Python's `json.dumps` does. */
function quoted(text: string): string {
  return JSON.stringify(text).replace(/[\u007f-\uffff]/g, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
