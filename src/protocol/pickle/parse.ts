/**
 * First step of reading a pickle: parses the opcodes into a graph that describes the value. Python would import and
 * call the classes that a pickle names. This parser only records their names and arguments, which read.ts then
 * interprets.
 */
import { DecodeError } from '../../errors.ts';
import { decodeUtf8 } from '../values/bytes.ts';
import { isTooLongInt, narrowInt } from '../values/python-number.ts';
import { Op } from './opcodes.ts';
import { decodeLong, decodeText } from './scalars.ts';

/**
 * Maximum number of opcodes. It limits the memory used by the graph, since a one-byte opcode can allocate a container.
 */
export const MAX_OPCODES = 10_000_000;

/** Maximum size of an integer in bytes. It is enough for Python's limit of 4,300 decimal digits. */
const MAX_INT_BYTES = 1800;

/**
 * A node of the parsed graph. Lists and tuples are both arrays. Nodes can be shared, and the graph can contain cycles.
 */
export type Node = null | boolean | number | bigint | string | Buffer | Node[] | Dict | SetNode | Name | Call;

export class Dict {
  /** Alternating keys and values. */
  readonly entries: Node[] = [];
}

/** A Python `set` or `frozenset`. */
export class SetNode {
  readonly items: Node[];

  constructor(items: Node[]) {
    this.items = items;
  }
}

/** Reference to a class or function that Python would import. */
export class Name {
  readonly module: string;
  readonly name: string;

  constructor(module: string, name: string) {
    // Pickle protocol 2 writes the Python 2 names of the built-in modules. Map them to Python 3's `builtins`, so that a
    // class has the same name in every protocol.
    this.module = module === '__builtin__' || module === 'exceptions' ? 'builtins' : module;
    this.name = name;
  }
}

/**
 * An object that Python would construct by calling `callee`, plus the state, items and entries that later opcodes add
 * to it.
 */
export class Call {
  readonly callee: Node;
  readonly args: readonly Node[];
  state: Node = null;
  readonly items: Node[] = [];
  readonly entries: Node[] = [];

  constructor(callee: Node, args: readonly Node[]) {
    this.callee = callee;
    this.args = args;
  }
}

/** Parses a pickle into a graph. @throws DecodeError if the pickle is invalid or too large. */
export function parsePickle(data: Buffer): Node {
  return new Parser(data).parse();
}

class Parser {
  readonly #data: Buffer;
  #offset = 0;
  #stack: Node[] = [];
  /** Outer stacks saved by the MARK opcode, which starts a new stack. */
  readonly #marked: Node[][] = [];
  readonly #memo = new Map<number, Node>();

  constructor(data: Buffer) {
    this.#data = data;
  }

  parse(): Node {
    const protocol = this.#uint(1) === Op.PROTO ? this.#uint(1) : 0;
    if (protocol < 2 || protocol > 5) this.#fail('it does not begin as protocols 2 to 5 do');
    for (let count = 0; count < MAX_OPCODES; count += 1) {
      const opcode = this.#uint(1);
      if (opcode === Op.STOP) return this.#pop();
      const node = this.#execute(opcode);
      if (node !== undefined) this.#stack.push(node);
    }
    return this.#fail(`it has more than ${MAX_OPCODES} opcodes`);
  }

  /** Executes one opcode. Returns the node to push onto the stack, if any. */
  #execute(opcode: number): Node | undefined {
    switch (opcode) {
      case Op.NONE:
        return null;
      case Op.NEWTRUE:
        return true;
      case Op.NEWFALSE:
        return false;
      case Op.BININT1:
        return this.#uint(1);
      case Op.BININT2:
        return this.#uint(2);
      case Op.BININT:
        return this.#take(4).readInt32LE();
      case Op.LONG1:
        return this.#long(this.#uint(1));
      case Op.LONG4:
        return this.#long(this.#uint(4));
      case Op.BINFLOAT:
        return this.#take(8).readDoubleBE();
      case Op.SHORT_BINUNICODE:
        return decodeText(this.#take(this.#uint(1)));
      case Op.BINUNICODE:
        return decodeText(this.#take(this.#uint(4)));
      case Op.BINUNICODE8:
        return decodeText(this.#take(this.#uint64()));
      case Op.SHORT_BINBYTES:
        return this.#take(this.#uint(1));
      case Op.BINBYTES:
        return this.#take(this.#uint(4));
      case Op.BINBYTES8:
      case Op.BYTEARRAY8:
        return this.#take(this.#uint64());
      case Op.EMPTY_LIST:
      case Op.EMPTY_TUPLE:
        return [];
      case Op.TUPLE1:
      case Op.TUPLE2:
      case Op.TUPLE3:
        return this.#popMany(opcode - Op.TUPLE1 + 1);
      case Op.TUPLE:
        return this.#popToMark();
      case Op.EMPTY_DICT:
        return new Dict();
      case Op.EMPTY_SET:
        return new SetNode([]);
      case Op.FROZENSET:
        return new SetNode(this.#popToMark());
      case Op.GLOBAL:
        return new Name(this.#textLine(), this.#textLine());
      case Op.STACK_GLOBAL: {
        const [module, name] = this.#popMany(2);
        if (typeof module !== 'string' || typeof name !== 'string') this.#fail('the name of a class is not text');
        return new Name(module, name);
      }
      case Op.REDUCE:
      case Op.NEWOBJ:
      case Op.NEWOBJ_EX: {
        const [callee = null, args] = this.#popMany(opcode === Op.NEWOBJ_EX ? 3 : 2);
        return Array.isArray(args) ? new Call(callee, args) : this.#fail('the arguments of a class are not a tuple');
      }
      case Op.BINGET:
        return this.#memoGet(this.#uint(1));
      case Op.LONG_BINGET:
        return this.#memoGet(this.#uint(4));
      default:
        this.#change(opcode);
        return undefined;
    }
  }

  /** Executes an opcode that pushes nothing onto the stack. */
  #change(opcode: number): void {
    switch (opcode) {
      case Op.FRAME:
        this.#take(8);
        break;
      case Op.MARK:
        this.#marked.push(this.#stack);
        this.#stack = [];
        break;
      case Op.POP:
        this.#pop();
        break;
      case Op.POP_MARK:
        this.#popToMark();
        break;
      case Op.MEMOIZE:
        this.#memo.set(this.#memo.size, this.#top());
        break;
      case Op.BINPUT:
      case Op.LONG_BINPUT:
        this.#memo.set(this.#uint(opcode === Op.BINPUT ? 1 : 4), this.#top());
        break;
      case Op.APPEND:
        this.#addItems(this.#popMany(1));
        break;
      case Op.APPENDS:
      case Op.ADDITEMS:
        this.#addItems(this.#popToMark());
        break;
      case Op.SETITEM:
        this.#addEntries(this.#popMany(2));
        break;
      case Op.SETITEMS:
        this.#addEntries(this.#popToMark());
        break;
      case Op.BUILD: {
        const state = this.#pop();
        const target = this.#top();
        if (!(target instanceof Call)) this.#fail('a plain value is given a state');
        target.state = state;
        break;
      }
      default:
        this.#fail(`the opcode 0x${opcode.toString(16)} does not describe data`);
    }
  }

  #addItems(items: readonly Node[]): void {
    const target = this.#top();
    const list = target instanceof SetNode || target instanceof Call ? target.items : target;
    if (!Array.isArray(list)) this.#fail('items are added to a value that is not a list or a set');
    for (const item of items) list.push(item);
  }

  #addEntries(entries: readonly Node[]): void {
    const target = this.#top();
    if (!(target instanceof Dict || target instanceof Call)) this.#fail('keys are added to a value that is not a dict');
    if (entries.length % 2 !== 0) this.#fail('a key has no value');
    for (const entry of entries) target.entries.push(entry);
  }

  #memoGet(index: number): Node {
    const node = this.#memo.get(index);
    return node === undefined ? this.#fail(`it refers to the unknown value ${index}`) : node;
  }

  #top(): Node {
    const node = this.#stack.at(-1);
    return node === undefined ? this.#fail('a value is missing') : node;
  }

  #pop(): Node {
    const node = this.#top();
    this.#stack.pop();
    return node;
  }

  #popMany(count: number): Node[] {
    if (this.#stack.length < count) this.#fail('a value is missing');
    return this.#stack.splice(-count);
  }

  #popToMark(): Node[] {
    const items = this.#stack;
    this.#stack = this.#marked.pop() ?? this.#fail('a mark is missing');
    return items;
  }

  #long(size: number): number | bigint {
    const value = size > MAX_INT_BYTES ? null : decodeLong(this.#take(size));
    return value === null || isTooLongInt(value) ? this.#fail('an integer has too many digits') : narrowInt(value);
  }

  #textLine(): string {
    const end = this.#data.indexOf(0x0a, this.#offset);
    if (end === -1) this.#fail('it ends too early');
    return decodeUtf8(this.#take(end + 1 - this.#offset).subarray(0, -1));
  }

  #uint(size: 1 | 2 | 4): number {
    return this.#data.readUIntLE(this.#skip(size), size);
  }

  #uint64(): number {
    return Number(this.#data.readBigUInt64LE(this.#skip(8)));
  }

  #take(size: number): Buffer {
    return this.#data.subarray(this.#skip(size), this.#offset);
  }

  /** Advances by `size` bytes and returns the previous offset. */
  #skip(size: number): number {
    if (size > this.#data.length - this.#offset) this.#fail('it ends too early');
    this.#offset += size;
    return this.#offset - size;
  }

  #fail(reason: string): never {
    throw new DecodeError(`invalid pickle at byte ${this.#offset}: ${reason}`);
  }
}
