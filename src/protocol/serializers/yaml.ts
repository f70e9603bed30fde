/**
 * Parses YAML like PyYAML's safe_load. Counterpart: yaml/constructor.py, 6.0.3. For writing, see yaml-dump.ts.
 *
 * The `yaml` package parses the syntax, but this module builds the values, because the package's 1.1 schema differs
 * from PyYAML's. Mappings become objects, so non-string keys are converted to strings as in JSON. `!!set` becomes a
 * Set, and `!!omap` and `!!pairs` become arrays of pairs. As in Python, aliases share one value, but their expanded
 * size is limited.
 */
import type { CST, Node, YAMLMap } from 'yaml';
import { DecodeError } from '../../errors.ts';
import { yaml } from '../../util/packages.cjs';
import { DecodeMemory } from '../values/decode-memory.ts';
import { MAX_DEPTH, MAX_READ_DEPTH } from '../values/encodable.ts';
import { setOwn } from '../values/own-property.ts';
import { formatNumber } from '../values/python-number.ts';
import { DateTime, PlainDate } from '../values/typed-values.ts';
import { UnsupportedValueError } from '../values/unsupported-value.ts';
import { constructScalar, resolvePlain, type ScalarTag } from './yaml-scalar.ts';

/**
 * Maximum number of nodes in a document with all aliases expanded. The limit is needed because encoding or printing a
 * value expands them.
 */
const MAX_EXPANDED_NODES = 1_000_000;

/** The memory that the `yaml` package takes for each piece of text, as tokens and nodes. A list's item has two or more. */
const BYTES_PER_LEXEME = { blank: 80, other: 430 };
/** A shorter text is harmless, and is not read twice. */
const MIN_CHECKED_LENGTH = 16_384;

const TAG_PREFIX = 'tag:yaml.org,2002:';
const SCALAR_TAGS = new Set<string>(['bool', 'float', 'int', 'null', 'timestamp', 'str', 'binary']);

// Matches characters that PyYAML rejects. It allows printable characters, tab, line breaks, NEL and a leading byte
// order mark.
const UNPRINTABLE = /[^\t\n\r -~\u0085\u00a0-\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]/u;

/**
 * Parses a single YAML document. Returns null for empty input.
 *
 * @param onDuplicate - called for each key that its mapping already has. As in PyYAML, the last value is used.
 * @throws DecodeError for invalid syntax, a tag that safe_load does not support, multiple documents, or a value that is
 * too deep or too large
 */
export function loadYaml(text: string, onDuplicate?: (key: string, line: number) => void): unknown {
  const unprintable = UNPRINTABLE.exec(text);
  if (unprintable !== null) throw errorAt(text, unprintable.index, 'invalid YAML: unprintable character');
  if (text.length >= MIN_CHECKED_LENGTH) checkSize(text);
  const tokens = [];
  for (const token of new (yaml().Parser)().parse(text)) {
    checkDepth(token, 1);
    tokens.push(token);
    // Stop at the first error. Each further one would become an Error with its own stack, which costs memory.
    if (token.type === 'error') break;
  }
  const composer = new (yaml().Composer)({
    version: '1.1',
    schema: 'failsafe',
    uniqueKeys: false,
    prettyErrors: false,
  });
  const [document, second] = [...composer.compose(tokens, true, text.length)];
  const error = document?.errors[0];
  if (error !== undefined) throw errorAt(text, error.pos[0], `invalid YAML: ${error.message}`);
  if (second !== undefined) throw errorAt(text, second.range[0], 'invalid YAML: more than one document');
  const builder = new YamlConstructor((key) => onDuplicate?.(key, text.slice(0, builder.offset).split('\n').length));
  try {
    return builder.construct(document?.contents ?? null).value;
  } catch (cause) {
    throw cause instanceof DecodeError ? errorAt(text, builder.offset, cause.message) : cause;
  }
}

/** Adds the line and column to a message. It does not quote the line, which may contain a password. */
function errorAt(text: string, offset: number, message: string): DecodeError {
  const before = text.slice(0, offset).split('\n');
  const column = (before.at(-1) ?? '').length + 1;
  // The usual cause is text that begins with a special character, as in `*.mail: mails` or `format: %(message)s`.
  const line = (text.split('\n')[before.length - 1] ?? '').replace(/"[^"]*"|'[^']*'/gu, '""');
  const special = /(?:^|[\s:[{,-])([*&%@!|>])/u.exec(line)?.[1];
  const advice = special === undefined ? '' : `; put what begins with ${special} in quotes`;
  return new DecodeError(`${message} at line ${before.length}, column ${column}${advice}`);
}

/** Counts with the lexer, which keeps nothing. The parser needs about a kilobyte for each node. */
function checkSize(text: string): void {
  const { Lexer, CST } = yaml();
  const memory = new DecodeMemory();
  let nodes = 0;
  memory.reserve(text.length);
  for (const lexeme of new Lexer().lex(text)) {
    // This mark only announces the next piece.
    if (lexeme !== CST.SCALAR) memory.reserve(BYTES_PER_LEXEME[lexeme.trim() === '' ? 'blank' : 'other']);
    if (lexeme === CST.SCALAR || /^["'[{]/u.test(lexeme)) nodes += 1;
    if (nodes > MAX_EXPANDED_NODES) throw new UnsupportedValueError(`YAML has more than ${MAX_EXPANDED_NODES} nodes`);
  }
}

/**
 * Checks the nesting depth on the parser's tokens, which are produced without recursion. The `yaml` package then
 * composes nodes recursively, and a stack overflow there can crash the process uncatchably, if it happens while a
 * regular expression is being compiled.
 */
function checkDepth(token: CST.Token | null | undefined, depth: number): void {
  if (token === null || token === undefined) return;
  if (depth > MAX_READ_DEPTH) throw new UnsupportedValueError(`YAML is nested more than ${MAX_DEPTH} levels deep`);
  if (token.type === 'document') {
    checkDepth(token.value, depth);
  } else if ('items' in token) {
    for (const item of token.items) {
      checkDepth(item.key, depth + 1);
      checkDepth(item.value, depth + 1);
    }
  }
}

interface Constructed {
  readonly value: unknown;
  /** The number of nodes in the value with all aliases expanded. */
  readonly size: number;
}

/**
 * The key-value pairs of a mapping, including merged (`<<`) pairs, in assignment order. Later pairs override earlier
 * ones.
 */
type Pairs = (readonly [key: string, value: unknown])[];

class YamlConstructor {
  readonly #anchors = new Map<string, Constructed | 'open'>();
  readonly #pairs = new WeakMap<object, Pairs>();
  readonly #onDuplicate: (key: string) => void;
  /** The position in the text of the node that was begun last. */
  offset = 0;

  constructor(onDuplicate: (key: string) => void) {
    this.#onDuplicate = onDuplicate;
  }

  construct(node: Node | null): Constructed {
    if (node === null) return { value: null, size: 1 };
    this.offset = node.range?.[0] ?? this.offset;
    if (yaml().isAlias(node)) {
      const target = this.#anchors.get(node.source);
      if (target === undefined) throw new DecodeError(`invalid YAML: no anchor &${node.source} before its alias`);
      if (target === 'open') throw new DecodeError(`invalid YAML: &${node.source} contains itself`);
      return target;
    }
    const anchor = 'anchor' in node ? (node.anchor as string | undefined) : undefined;
    if (anchor !== undefined) {
      if (this.#anchors.has(anchor)) throw new DecodeError(`invalid YAML: &${anchor} is defined twice`);
      this.#anchors.set(anchor, 'open');
    }
    const constructed = this.#constructNode(node);
    if (constructed.size > MAX_EXPANDED_NODES) {
      throw new DecodeError(`YAML with its aliases written out has more than ${MAX_EXPANDED_NODES} nodes`);
    }
    if (anchor !== undefined) this.#anchors.set(anchor, constructed);
    return constructed;
  }

  #constructNode(node: Node): Constructed {
    if (yaml().isScalar(node)) {
      const text = typeof node.value === 'string' ? node.value : '';
      return { value: constructScalar(scalarTag(node.tag, node.type === 'PLAIN', text), text), size: 1 };
    }
    if (yaml().isMap(node)) return this.#constructMapping(node as YAMLMap<Node, Node | null>);
    if (yaml().isSeq(node)) return this.#constructSequence(node.tag, node.items as (Node | null)[]);
    throw new DecodeError('invalid YAML: a node of no known kind');
  }

  #constructSequence(fullTag: string | undefined, nodes: readonly (Node | null)[]): Constructed {
    const tag = collectionTag(fullTag, 'seq', ['seq', 'omap', 'pairs']);
    const items: unknown[] = [];
    let size = 1;
    for (const node of nodes) {
      if (tag !== 'seq' && !(yaml().isMap(node) && node.items.length === 1)) {
        throw new DecodeError(`invalid YAML: !!${tag} is a list of mappings with one key each`);
      }
      const item = this.construct(node);
      size += item.size;
      items.push(tag === 'seq' ? item.value : Object.entries(item.value as object)[0]);
    }
    return { value: items, size };
  }

  #constructMapping(node: YAMLMap<Node, Node | null>): Constructed {
    const tag = collectionTag(node.tag, 'map', ['map', 'set']);
    const merged: Pairs = [];
    const own = new Map<string, unknown>();
    let size = 1;
    for (const { key, value } of node.items) {
      const isMerge = yaml().isScalar(key) && key.tag === undefined && key.type === 'PLAIN' && key.value === '<<';
      const item = this.construct(value);
      size += item.size;
      if (isMerge) {
        const pairs = this.#mergedPairs(item.value);
        size += pairs.length;
        // The merge key `<<: [a, b]` copies the pairs of `a` and `b` into this mapping, and YAML says that `a` wins on
        // a conflict. Pairs added later override earlier ones, so `#mergedPairs` returns those of `b` first.
        for (const pair of pairs) merged.push(pair);
      } else {
        const name = keyText(this.#constructKey(key));
        if (own.has(name)) this.#onDuplicate(name);
        own.set(name, item.value);
        size += 1;
      }
      if (size > MAX_EXPANDED_NODES) break;
    }
    const pairs = [...merged, ...own];
    if (tag === 'set') return { value: new Set(pairs.map(([key]) => key)), size };
    const object: Record<string, unknown> = {};
    for (const [key, value] of pairs) setOwn(object, key, value);
    this.#pairs.set(object, pairs);
    return { value: object, size };
  }

  #constructKey(key: Node | null): unknown {
    // In YAML 1.1, an unquoted `=` has a special meaning ("default value"), and `construct` would reject it. PyYAML
    // accepts it as the string "=" if it is a mapping key, so do the same.
    if (yaml().isScalar(key) && key.tag === undefined && key.type === 'PLAIN' && key.value === '=') return '=';
    return this.construct(key).value;
  }

  #mergedPairs(source: unknown): Pairs {
    const sources: unknown[] = Array.isArray(source) ? [...(source as unknown[])].reverse() : [source];
    const pairs: Pairs = [];
    for (const each of sources) {
      const sourcePairs = typeof each === 'object' && each !== null ? this.#pairs.get(each) : undefined;
      if (sourcePairs === undefined) throw new DecodeError('invalid YAML: << takes a mapping or a list of mappings');
      if (pairs.length + sourcePairs.length > MAX_EXPANDED_NODES) {
        throw new DecodeError(`YAML with its merges has more than ${MAX_EXPANDED_NODES} nodes`);
      }
      for (const pair of sourcePairs) pairs.push(pair);
    }
    return pairs;
  }
}

function scalarTag(tag: string | undefined, isPlain: boolean, text: string): ScalarTag {
  if (tag === undefined) return isPlain ? resolvePlain(text) : 'str';
  if (tag === '!') return resolvePlain(text); // PyYAML treats the tag `!` like an unquoted scalar
  const name = tag.startsWith(TAG_PREFIX) ? tag.slice(TAG_PREFIX.length) : tag;
  if (tag.startsWith(TAG_PREFIX) && SCALAR_TAGS.has(name)) return name as ScalarTag;
  throw unknownTag(tag);
}

function collectionTag<T extends string>(tag: string | undefined, defaultTag: T, known: readonly T[]): T {
  if (tag === undefined || tag === '!') return defaultTag;
  const found = known.find((name) => tag === TAG_PREFIX + name);
  if (found === undefined) throw unknownTag(tag);
  return found;
}

function unknownTag(tag: string): DecodeError {
  return new DecodeError(`invalid YAML: tag ${JSON.stringify(tag.slice(0, 80))} is not allowed here`);
}

function keyText(key: unknown): string {
  if (typeof key === 'string') return key;
  if (key === null || typeof key === 'boolean' || typeof key === 'bigint') return String(key);
  if (typeof key === 'number') return formatNumber(key);
  if (key instanceof PlainDate) return key.toString();
  if (key instanceof DateTime) return key.isoformat(' ') ?? '';
  throw new DecodeError('invalid YAML: a list, a mapping or bytes cannot be a key');
}
