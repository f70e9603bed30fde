/**
 * Second step of reading a pickle: converts the graph from parse.ts to a JavaScript value. Nothing is imported or
 * called, and any class not listed in classes.ts is rejected. A shared node is copied for each reference, up to a total
 * size budget.
 */
import { DecodeError } from '../../errors.ts';
import { toBuffer } from '../values/bytes.ts';
import { MAX_DEPTH } from '../values/encodable.ts';
import { setOwn } from '../values/own-property.ts';
import { CLASSES, type Parts } from './classes.ts';
import { Call, Dict, SetNode, Name, parsePickle, type Node } from './parse.ts';

/**
 * A pickle may expand to at most this many values, plus one for each byte of input. Shared references are copied, so a
 * small malicious pickle could otherwise exhaust the memory.
 */
const BASE_BUDGET = 1_000_000;

/**
 * For the limit on the number of values (`BASE_BUDGET`), a string, byte string or big integer counts as one additional
 * value for every 64 bytes.
 */
const BYTES_PER_VALUE = 64;

/** Task states whose result is an exception. */
const EXCEPTION_STATES: ReadonlySet<Node | undefined> = new Set(['FAILURE', 'RETRY', 'REVOKED']);

/**
 * Wrapper that Celery stores instead of an exception that cannot be pickled. Its arguments are the exception's module,
 * class name, arguments and text.
 */
const UNPICKLEABLE = 'celery.utils.serialization.UnpickleableExceptionWrapper';

export interface LoadPickleOptions {
  /** Set to true if the whole pickle is a stored exception, as in a database column. @defaultValue false */
  readonly isException?: boolean;
}

/**
 * Deserializes a pickle of protocol 2 to 5 as plain data. If the pickle is the result of a failed task, its exception
 * can be of any class and is returned as `{ exc_type, exc_message, exc_module }`, as with the JSON serializer.
 *
 * @throws DecodeError if the pickle is corrupt, is too large, or contains an object of an unsupported class.
 */
export function loadPickle(data: Uint8Array, options: LoadPickleOptions = {}): unknown {
  const root = parsePickle(toBuffer(data));
  const exception = options.isException === true ? root : exceptionIn(root);
  return new Reader(BASE_BUDGET + data.length, exception).read(root, 1);
}

/**
 * Returns the node that holds a task's exception, if any. Celery stores exceptions in the `result` field of a task
 * result, and in the list `[1, id, state, result]` that it stores for each finished task of a chord's header.
 */
function exceptionIn(root: Node): Node | undefined {
  if (Array.isArray(root))
    return root.length === 4 && root[0] === 1 && EXCEPTION_STATES.has(root[2]) ? root[3] : undefined;
  if (!(root instanceof Dict)) return undefined;
  const get = (key: string): Node | undefined =>
    root.entries.find((_, at) => at % 2 === 1 && root.entries[at - 1] === key);
  return EXCEPTION_STATES.has(get('status')) ? get('result') : undefined;
}

class Reader {
  #budget: number;
  readonly #exception: Node | undefined;
  /**
   * True while reading an exception's arguments. An object of an unknown class then becomes a placeholder string, not
   * an error.
   */
  #isInException = false;

  constructor(budget: number, exception: Node | undefined) {
    this.#budget = budget;
    this.#exception = exception;
  }

  read(node: Node, depth: number): unknown {
    this.#spend(node);
    if (typeof node !== 'object' || node === null) return node;
    // Return a copy. The parser's Buffer is a slice of the whole pickle, and would keep all of it from being garbage
    // collected.
    if (Buffer.isBuffer(node)) return Buffer.from(node);
    if (depth > MAX_DEPTH) {
      throw new DecodeError(`the pickle contains itself, or is nested more than ${MAX_DEPTH} levels deep`);
    }
    if (Array.isArray(node)) return this.#items(node, depth);
    if (node instanceof Dict) return this.#dict(node.entries, depth);
    if (node instanceof SetNode) return new Set(this.#items(node.items, depth));
    if (node instanceof Name) return this.#unknown(pathOf(node));
    if (node === this.#exception && !this.#isInException) return this.#readException(node, depth);
    const call = unwrapAppAttr(node);
    const path = pathOf(call.callee);
    const convert = CLASSES.get(path);
    return convert === undefined ? this.#unknown(path) : convert(this.#partsOf(call, depth));
  }

  #spend(node: Node): void {
    const size =
      typeof node === 'bigint'
        ? node.toString(16).length
        : typeof node === 'string' || Buffer.isBuffer(node)
          ? node.length
          : 0;
    this.#budget -= 1 + size / BYTES_PER_VALUE;
    if (this.#budget < 0) throw new DecodeError('the pickle is too large when its shared values are written out');
  }

  #items(nodes: readonly Node[], depth: number): unknown[] {
    return nodes.map((node) => this.read(node, depth + 1));
  }

  /** Converts a dict to a plain object if all its keys are strings, and to a Map otherwise. */
  #dict(entries: readonly Node[], depth: number): unknown {
    const values = this.#items(entries, depth);
    if (values.every((key, at) => at % 2 === 1 || typeof key === 'string')) {
      const object: Record<string, unknown> = {};
      for (let at = 0; at < values.length; at += 2) setOwn(object, values[at] as string, values[at + 1]);
      return object;
    }
    const map = new Map<unknown, unknown>();
    for (let at = 0; at < values.length; at += 2) map.set(values[at], values[at + 1]);
    return map;
  }

  #partsOf({ args, state, items, entries }: Call, depth: number): Parts {
    return {
      arg: (index) => (index < args.length ? this.read(args[index] ?? null, depth + 1) : undefined),
      state: () => this.read(state, depth + 1),
      items: () => this.#items(items, depth),
      dict: () => this.#dict(entries, depth),
    };
  }

  #readException({ callee, args }: Call, depth: number): unknown {
    const [module, name, given] =
      pathOf(callee) === UNPICKLEABLE ? args : callee instanceof Name ? [callee.module, callee.name, args] : [];
    if (typeof module !== 'string' || typeof name !== 'string' || !Array.isArray(given))
      return this.#unknown(pathOf(callee));
    this.#isInException = true;
    const message = this.#items(given, depth);
    this.#isInException = false;
    return { exc_type: name, exc_message: message, exc_module: module };
  }

  #unknown(path: string): string {
    if (this.#isInException) return `<${path} object>`;
    throw new DecodeError(
      `the pickle contains the class ${JSON.stringify(path)}, which is not plain data: send its fields or its id instead`,
    );
  }
}

/**
 * Unwraps Celery's `_unpickle_appattr(name, args)` to a call of `celery.result.<name>`. Each Celery app has its own
 * subclasses of the result classes and pickles them this way.
 */
function unwrapAppAttr(call: Call): Call {
  const [name, args] = call.args;
  const isAppAttr =
    typeof name === 'string' && Array.isArray(args) && pathOf(call.callee) === 'celery.app.base._unpickle_appattr';
  return isAppAttr ? new Call(new Name('celery.result', name), args) : call;
}

/** Returns the qualified name `module.Name` of a callee, truncated so that it can be used in an error message. */
function pathOf(callee: Node): string {
  if (callee instanceof Name) return `${callee.module.slice(0, 200)}.${callee.name.slice(0, 200)}`;
  // Python pickles a reference to a class method, such as `ZoneInfo._unpickle`, as the call `getattr(class, name)`.
  // Return `module.Class.method` for it.
  if (callee instanceof Call && callee.callee instanceof Name && pathOf(callee.callee) === 'builtins.getattr') {
    const [owner, method] = callee.args;
    if (owner instanceof Name && typeof method === 'string') return `${pathOf(owner)}.${method.slice(0, 200)}`;
  }
  return 'unknown';
}
