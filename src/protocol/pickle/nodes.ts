/**
 * The graph that parse.ts builds and read.ts interprets. Plain data already has its final form in it, so reading a
 * pickle needs about as much memory as its value.
 */
import { Size } from '../values/decode-memory.ts';

/** Lists and tuples are both arrays. Nodes can be shared, and the graph can contain cycles. */
export type Node = null | boolean | number | bigint | string | Buffer | Node[] | Dict | SetNode | Name | Call;

export const OTHER_ENTRIES = Symbol('other entries');

/** A Python `dict`, as a plain object. */
export interface Dict {
  [key: string]: Node;
  /** Alternating keys and values that follow the properties. Present if some key is not a string. */
  [OTHER_ENTRIES]?: Node[];
}

/** A Python `set` or `frozenset`. */
export class SetNode {
  items: Node[];

  constructor(items: Node[]) {
    this.items = items;
  }
}

/** Reference to a class or function that Python would import. */
export class Name {
  readonly module: string;
  readonly name: string;
  /** `module.Name`, truncated so that it can be used in an error message. */
  readonly path: string;

  constructor(module: string, name: string) {
    // Pickle protocol 2 writes the Python 2 names of the built-in modules. Map them to Python 3's `builtins`, so that a
    // class has the same name in every protocol.
    this.module = module === '__builtin__' || module === 'exceptions' ? 'builtins' : module;
    this.name = name;
    this.path = `${this.module.slice(0, 200)}.${name.slice(0, 200)}`;
  }
}

/**
 * An object that Python would construct by calling `callee`, plus the state, items and entries that later opcodes add
 * to it.
 */
export class Call {
  /** REDUCE, NEWOBJ or NEWOBJ_EX. */
  readonly opcode: number;
  readonly callee: Node;
  readonly args: Node[];
  state: Node = null;
  items: Node[] | null = null;
  entries: Dict | null = null;

  constructor(opcode: number, callee: Node, args: Node[]) {
    this.opcode = opcode;
    this.callee = callee;
    this.args = args;
  }
}

export function isDict(node: Node): node is Dict {
  return typeof node === 'object' && node !== null && Object.getPrototypeOf(node) === Object.prototype;
}

/** Estimates the memory for a node's value, without its children and its text. */
export function sizeOf(node: Node): number {
  if (typeof node !== 'object' || node === null) return Size.scalar;
  if (Array.isArray(node)) return Size.list;
  if (node instanceof SetNode) return Size.set;
  return isDict(node) ? Size.dict : Size.object;
}

/** Returns the qualified name of a callee. */
export function pathOf(callee: Node): string {
  if (callee instanceof Name) return callee.path;
  // Python pickles a reference to a class method, such as `ZoneInfo._unpickle`, as the call `getattr(class, name)`.
  return (callee instanceof Call ? attributeOf(callee) : null) ?? 'unknown';
}

/** Returns `module.Class.name` for the call `getattr(Class, name)`, or null for any other call. */
export function attributeOf({ callee, args: [owner, name] }: Call): string | null {
  const isGetattr = callee instanceof Name && callee.path === 'builtins.getattr';
  return isGetattr && owner instanceof Name && typeof name === 'string' ? `${owner.path}.${name.slice(0, 200)}` : null;
}

/** Tells a class from a function by Python's naming convention, which is all that a pickle shows. */
export function isClassName(name: string): boolean {
  return /^_?\p{Lu}/u.test(name.slice(name.lastIndexOf('.') + 1));
}
