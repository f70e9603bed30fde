/**
 * Second step of reading a pickle: converts the graph from parse.ts to a JavaScript value. Nothing is imported or
 * called, and any class not listed in classes.ts is rejected. Lists and dicts are converted in place. A shared node is
 * copied for each reference, within the budget.
 */
import { UnsupportedValueError } from '../values/unsupported-value.ts';
import { toBuffer } from '../values/bytes.ts';
import { TimeZone } from '../values/durations-and-zones.ts';
import { MAX_DEPTH, MAX_READ_DEPTH } from '../values/encodable.ts';
import { setOwn } from '../values/own-property.ts';
import { Size } from '../values/decode-memory.ts';
import { Budget } from './budget.ts';
import { CLASSES, type Parts } from './classes.ts';
import {
  attributeOf,
  Call,
  isDict,
  Name,
  OTHER_ENTRIES,
  pathOf,
  SetNode,
  sizeOf,
  type Dict,
  type Node,
  isClassName,
} from './nodes.ts';
import { parsePickle } from './parse.ts';
import { plainFormOf } from './plain-forms.ts';

/** Task states whose result is an exception, and those of a finished task. */
const EXCEPTION_STATES: ReadonlySet<string> = new Set(['FAILURE', 'RETRY', 'REVOKED']);
const READY_STATES: ReadonlySet<string> = new Set(['SUCCESS', 'FAILURE', 'REVOKED']);

/** Options for decoding a pickle. */
export interface LoadPickleOptions {
  /** Set to true if the whole pickle is a stored exception, as in a database column. @defaultValue false */
  readonly isException?: boolean;
}

/**
 * Deserializes a pickle of protocol 2 to 5 as plain data. If the pickle is the result of a failed task, its exception
 * can be of any class and is returned as `{ exc_type, exc_message, exc_module }`, as with the JSON serializer.
 * @throws DecodeError if the pickle is corrupt, is too large or too deep, contains itself, or contains an object of an
 * unsupported class.
 */
export function loadPickle(data: Uint8Array, options: LoadPickleOptions = {}): unknown {
  return load(data, (root) => ({
    exception: options.isException === true ? root : exceptionOf(outcomeIn(root)),
    isStored: false,
    isLenient: false,
  }));
}

/**
 * Like `loadPickle`, for a value in a result backend, which may also have the forms of plain-forms.ts. Until a task has
 * finished, an object of an unknown class becomes a placeholder, so that a progress update does not fail a wait.
 *
 * @param state - the task's state, if the pickle is only its result. By default the state is read from the pickle.
 */
export function loadStoredPickle(data: Uint8Array, state?: string): unknown {
  return load(data, (root) => {
    const outcome = state === undefined ? outcomeIn(root) : { state, result: root };
    const isLenient = outcome !== null && !READY_STATES.has(outcome.state);
    return { exception: exceptionOf(outcome), isStored: true, isLenient };
  });
}

/** Like `loadPickle`, for a task's `(args, kwargs, embed)`. It leaves the arguments empty, so their classes do not matter. */
export function loadPickledEmbed(data: Uint8Array): unknown {
  const budget = new Budget(data.length);
  const { root, shared } = parsePickle(toBuffer(data), budget);
  const reader = new Reader(budget, shared, { exception: undefined, isStored: false, isLenient: false });
  return [[], {}, Array.isArray(root) ? reader.read(root[2] ?? null, 2, false) : null];
}

interface Mode {
  /** The node that holds a task's exception. */
  readonly exception: Node | undefined;
  readonly isStored: boolean;
  /** If true, an object of an unknown class becomes a placeholder string, not an error. */
  readonly isLenient: boolean;
}

function load(data: Uint8Array, modeOf: (root: Node) => Mode): unknown {
  const budget = new Budget(data.length);
  const { root, shared } = parsePickle(toBuffer(data), budget);
  return new Reader(budget, shared, modeOf(root)).read(root, 1, false);
}

interface Outcome {
  readonly state: string;
  readonly result: Node | undefined;
}

/**
 * Returns a task's state and result, if the pickle is a result meta, or the list `[1, id, state, result]` that Celery
 * stores for each finished task of a chord's header.
 */
function outcomeIn(root: Node): Outcome | null {
  const isPart = Array.isArray(root) && root.length === 4 && root[0] === 1;
  const [state, result] = isPart ? root.slice(2) : isDict(root) ? [root['status'], root['result']] : [];
  return typeof state === 'string' ? { state, result } : null;
}

function exceptionOf(outcome: Outcome | null): Node | undefined {
  return outcome !== null && EXCEPTION_STATES.has(outcome.state) ? outcome.result : undefined;
}

/** In its methods, `isCopy` says that a node can be reached again, and so must stay unchanged. */
class Reader {
  readonly #budget: Budget;
  readonly #shared: ReadonlySet<Node>;
  readonly #mode: Mode;
  /** Many datetimes share one zone, which is immutable and so need not be converted again. */
  readonly #zones = new Map<Call, TimeZone>();
  /** True while reading an exception's arguments, which is always lenient. */
  #isInException = false;

  constructor(budget: Budget, shared: ReadonlySet<Node>, mode: Mode) {
    this.#budget = budget;
    this.#shared = shared;
    this.#mode = mode;
  }

  read(node: Node, depth: number, isInCopy: boolean): unknown {
    if (typeof node !== 'object' || node === null) {
      if (isInCopy) this.#spend(Size.scalar + lengthOf(node));
      return node;
    }
    const zone = node instanceof Call ? this.#zones.get(node) : undefined;
    if (zone !== undefined) return zone;
    const isCopy = isInCopy || this.#shared.has(node);
    if (isCopy) this.#spend(sizeOf(node) + lengthOf(node));
    // Return a copy. The parser's Buffer is a slice of the whole pickle, and would keep all of it from being garbage
    // collected.
    if (Buffer.isBuffer(node)) return Buffer.from(node);
    if (depth > MAX_READ_DEPTH) {
      throw new UnsupportedValueError(`the pickle contains itself, or is nested more than ${MAX_DEPTH} levels deep`);
    }
    if (Array.isArray(node)) return this.#items(node, depth, isCopy);
    if (node instanceof SetNode) return new Set(this.#items(node.items, depth, isCopy));
    if (node instanceof Name) return this.#unknown(node.path);
    if (node instanceof Call) return this.#object(node, depth, isCopy || this.#shared.has(node.args));
    return this.#dict(node, depth, isCopy);
  }

  #spend(bytes: number): void {
    this.#budget.spend(bytes, 'copies');
  }

  #items(nodes: Node[], depth: number, isCopy: boolean): unknown[] {
    if (isCopy) return nodes.map((node) => this.read(node, depth + 1, true));
    const items: unknown[] = nodes;
    for (let at = 0; at < nodes.length; at += 1) items[at] = this.read(nodes[at] as Node, depth + 1, false);
    return items;
  }

  /** Converts a dict to a plain object if all its keys are strings, and to a Map otherwise. */
  #dict(dict: Dict, depth: number, isCopy: boolean): unknown {
    const others = dict[OTHER_ENTRIES];
    const object: Record<string, unknown> = isCopy || others !== undefined ? {} : dict;
    for (const key of Object.keys(dict)) {
      if (isCopy) this.#spend(Size.scalar + key.length);
      setOwn(object, key, this.read(dict[key] as Node, depth + 1, isCopy));
    }
    if (others === undefined) return object;
    if (isCopy) this.#spend(Size.set);
    const entries = this.#items(others, depth, isCopy);
    // A key that was pickled as an object, such as an enum, may have become a string.
    if (entries.every((key, at) => at % 2 === 1 || typeof key === 'string')) {
      for (let at = 0; at < entries.length; at += 2) setOwn(object, entries[at] as string, entries[at + 1]);
      return object;
    }
    const map = new Map<unknown, unknown>(Object.entries(object));
    for (let at = 0; at < entries.length; at += 2) map.set(entries[at], entries[at + 1]);
    return map;
  }

  #object(node: Call, depth: number, isCopy: boolean): unknown {
    if (node === this.#mode.exception && !this.#isInException) return this.#exception(node, depth);
    const call = unwrapAppAttr(node);
    const path = pathOf(call.callee);
    const convert = CLASSES.get(path);
    if (convert !== undefined) {
      const value = convert(this.#partsOf(call, depth, isCopy || call !== node));
      if (isCopy && value instanceof TimeZone) this.#zones.set(node, value);
      return value;
    }
    const plain = this.#mode.isStored ? plainFormOf(call) : undefined;
    return plain === undefined ? this.#unknown(path, attributeOf(call)) : this.read(plain, depth, isCopy);
  }

  #partsOf({ args, state, items, entries }: Call, depth: number, isCopy: boolean): Parts {
    return {
      arg: (index) => (index < args.length ? this.read(args[index] ?? null, depth + 1, isCopy) : undefined),
      state: () => this.read(state, depth + 1, isCopy),
      items: () => this.#items(items ?? [], depth, isCopy),
      dict: () => this.#dict(entries ?? {}, depth, isCopy),
    };
  }

  #exception(call: Call, depth: number): unknown {
    const [module, name, given] = exceptionParts(call);
    if (typeof module !== 'string' || typeof name !== 'string' || !Array.isArray(given))
      return this.#unknown(pathOf(call.callee));
    this.#isInException = true;
    const message = this.#items(given, depth, true);
    this.#isInException = false;
    return { exc_type: name, exc_message: message, exc_module: module };
  }

  /** @param attribute - the path of the value, if it was pickled as an attribute of its class */
  #unknown(path: string, attribute: string | null = null): string {
    if (this.#isInException || this.#mode.isLenient) return `<${attribute ?? path} object>`;
    const verb = this.#mode.isStored ? 'return' : 'send';
    throw new UnsupportedValueError(
      attribute === null
        ? `the pickle contains the class ${JSON.stringify(path)}, which is not plain data: ${verb} its fields or its id instead`
        : `the pickle contains only the name ${JSON.stringify(attribute)}, which is not plain data: if it is an enum member, ${verb} its value instead`,
    );
  }
}

function lengthOf(node: Node): number {
  if (typeof node === 'bigint') return node.toString(16).length;
  return typeof node === 'string' || Buffer.isBuffer(node) ? node.length : 0;
}

/**
 * Unwraps Celery's `_unpickle_appattr(name, args)` to a call of `celery.result.<name>`. Each Celery app has its own
 * subclasses of the result classes and pickles them this way.
 */
function unwrapAppAttr(call: Call): Call {
  const [name, args] = call.args;
  const isAppAttr =
    typeof name === 'string' && Array.isArray(args) && pathOf(call.callee) === 'celery.app.base._unpickle_appattr';
  return isAppAttr ? new Call(call.opcode, new Name('celery.result', name), args) : call;
}

/**
 * Wrapper that Celery stores instead of an exception that cannot be pickled. Its arguments are the exception's module,
 * class name, arguments and text.
 */
const UNPICKLEABLE = 'celery.utils.serialization.UnpickleableExceptionWrapper';

/**
 * Returns the module, the class name and the arguments of a pickled exception, which can be of any class. Nothing is
 * looked up. The caller must check their types.
 */
function exceptionParts({ callee, args }: Call): readonly Node[] {
  if (callee instanceof Name) {
    if (callee.path === UNPICKLEABLE) return args;
    // botocore and others pickle the call `rebuild(Class, args, ...)`.
    const [first, second] = args;
    const isRebuilt = !isClassName(callee.name) && first instanceof Name && Array.isArray(second);
    return isRebuilt ? [first.module, first.name, second] : [callee.module, callee.name, args];
  }
  if (!(callee instanceof Call) || attributeOf(callee) === null) return [];
  // The attribute is a class method, as in pydantic, or a nested class in protocols 2 and 3.
  const [owner, attribute] = callee.args as [Name, string];
  return [owner.module, isClassName(attribute) ? `${owner.name}.${attribute}` : owner.name, args];
}
