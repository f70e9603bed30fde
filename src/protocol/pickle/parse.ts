/**
 * First step of reading a pickle: executes the opcodes to build a graph that describes the value. Python would import
 * and call the classes that a pickle names. This parser only records their names and arguments, which read.ts then
 * interprets.
 */
import { decodeUtf8 } from '../values/bytes.ts';
import { defineOwn, MAX_ASSIGNED_KEYS, setOwn } from '../values/own-property.ts';
import { isTooLongInt, narrowInt } from '../values/python-number.ts';
import { DecodeMemory, Size, type Shape } from '../values/decode-memory.ts';
import type { Budget } from './budget.ts';
import { Call, isDict, Name, OTHER_ENTRIES, SetNode, sizeOf, type Dict, type Node } from './nodes.ts';
import { Op } from './opcodes.ts';
import { decodeLong, decodeText } from './scalars.ts';
import { Scanner } from './scanner.ts';
import { append } from '../../util/values/append.ts';

/** Real names are far shorter. A name is examined again for each object of its class. */
const MAX_NAME_LENGTH = 1000;

export interface Graph {
  readonly root: Node;
  /** The nodes that the pickle refers to more than once. */
  readonly shared: ReadonlySet<Node>;
}

/** Parses a pickle into a graph. @throws DecodeError if the pickle is invalid or too large. */
export function parsePickle(data: Buffer, budget: Budget): Graph {
  return new Parser(data, budget).parse();
}

/**
 * Returns a memo with a free entry for each index that the pickle reads. Python memoizes every container and string,
 * and refers back to few of them. This pass also refuses too many containers, before the first is built.
 */
function emptyMemo(data: Buffer, budget: Budget): Map<number, Node | undefined> {
  const memo = new Map<number, Node | undefined>();
  const scanner = new Scanner(data);
  const memory = new DecodeMemory();
  for (let opcode = scanner.next(); opcode !== Op.STOP; opcode = scanner.next()) {
    if (opcode === Op.EMPTY_DICT || opcode === Op.EMPTY_LIST) memory.reserve(Size.list);
    if ((opcode !== Op.BINGET && opcode !== Op.LONG_BINGET) || memo.has(scanner.uint())) continue;
    budget.spend(Size.dict, 'objects');
    memo.set(scanner.uint(), undefined);
  }
  return memo;
}

class Parser {
  readonly #scanner: Scanner;
  readonly #budget: Budget;
  readonly #stack: Node[] = [];
  /** The heights of the stack at the open MARK opcodes. */
  readonly #marks: number[] = [];
  readonly #memo: Map<number, Node | undefined>;
  #memoized = 0;
  readonly #shared = new Set<Node>();

  constructor(data: Buffer, budget: Budget) {
    this.#memo = emptyMemo(data, budget);
    this.#scanner = new Scanner(data);
    this.#budget = budget;
  }

  parse(): Graph {
    for (;;) {
      const opcode = this.#scanner.next();
      if (opcode === Op.STOP) return { root: this.#pop(), shared: this.#shared };
      const node = this.#create(opcode);
      if (node === undefined) this.#change(opcode);
      else {
        this.#budget.spend(sizeOf(node), 'objects');
        this.#stack.push(node);
      }
    }
  }

  /** Executes an opcode that creates a node. Returns undefined for the other opcodes. */
  #create(opcode: number): Node | undefined {
    const scanner = this.#scanner;
    switch (opcode) {
      case Op.NONE:
        return null;
      case Op.NEWTRUE:
        return true;
      case Op.NEWFALSE:
        return false;
      case Op.BININT1:
      case Op.BININT2:
        return scanner.uint();
      case Op.BININT:
        return scanner.int();
      case Op.LONG1:
      case Op.LONG4: {
        const value = decodeLong(scanner.bytes());
        return isTooLongInt(value) ? this.#fail('an integer has too many digits') : narrowInt(value);
      }
      case Op.BINFLOAT:
        return scanner.float();
      case Op.SHORT_BINUNICODE:
      case Op.BINUNICODE:
      case Op.BINUNICODE8:
        return decodeText(scanner.bytes());
      case Op.SHORT_BINBYTES:
      case Op.BINBYTES:
      case Op.BINBYTES8:
      case Op.BYTEARRAY8:
        return scanner.bytes();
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
        return {};
      case Op.EMPTY_SET:
        return new SetNode([]);
      case Op.FROZENSET:
        return new SetNode(this.#popToMark());
      case Op.GLOBAL: {
        const [module = '', name = ''] = decodeUtf8(scanner.bytes()).split('\n');
        return this.#name(module, name);
      }
      case Op.STACK_GLOBAL: {
        const [module, name] = this.#popMany(2);
        if (typeof module !== 'string' || typeof name !== 'string') this.#fail('the name of a class is not text');
        return this.#name(module, name);
      }
      case Op.REDUCE:
      case Op.NEWOBJ:
      case Op.NEWOBJ_EX: {
        const [callee = null, args] = this.#popMany(opcode === Op.NEWOBJ_EX ? 3 : 2);
        if (!Array.isArray(args)) this.#fail('the arguments of a class are not a tuple');
        return new Call(opcode, callee, args);
      }
      default:
        return undefined;
    }
  }

  /** Executes an opcode that changes the stack, the memo or an existing node. FRAME needs no action. */
  #change(opcode: number): void {
    switch (opcode) {
      case Op.MARK:
        this.#marks.push(this.#stack.length);
        break;
      case Op.POP:
        this.#pop();
        break;
      case Op.POP_MARK:
        this.#popToMark();
        break;
      case Op.MEMOIZE:
        this.#memoize(this.#memoized);
        break;
      case Op.BINPUT:
      case Op.LONG_BINPUT:
        this.#memoize(this.#scanner.uint());
        break;
      case Op.BINGET:
      case Op.LONG_BINGET:
        this.#pushMemoized(this.#scanner.uint());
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
    }
  }

  #name(module: string, name: string): Name {
    if (module.length + name.length > MAX_NAME_LENGTH) this.#fail('the name of a class is too long');
    return new Name(module, name);
  }

  #addItems(items: Node[]): void {
    const target = this.#top();
    if (target instanceof SetNode || target instanceof Call) target.items = joined(target.items, items);
    else if (!Array.isArray(target)) this.#fail('items are added to a value that is not a list or a set');
    else if (this.#shared.has(target)) append(target, items);
    else this.#stack[this.#stack.length - 1] = joined(target, items);
  }

  #addEntries(entries: Node[]): void {
    const target = this.#top();
    const dict: Node = target instanceof Call ? (target.entries ??= {}) : target;
    if (!isDict(dict)) this.#fail('keys are added to a value that is not a dict');
    if (entries.length % 2 !== 0) this.#fail('a key has no value');
    if (OTHER_ENTRIES in dict || entries.some((key, at) => at % 2 === 0 && typeof key !== 'string')) {
      this.#addOtherEntries(dict, entries);
      return;
    }
    const set = entries.length > 2 * MAX_ASSIGNED_KEYS ? defineOwn : setOwn;
    let shape: Shape | undefined;
    for (let at = 0; at < entries.length; at += 2) {
      shape = this.#budget.memory.reserveKey(entries[at] as string, shape);
      set(dict, entries[at] as string, entries[at + 1]);
    }
  }

  #addOtherEntries(dict: Dict, entries: Node[]): void {
    // This dict becomes a Map, which is as large as a Set.
    if (!(OTHER_ENTRIES in dict)) this.#budget.spend(Size.set - Size.dict, 'objects');
    this.#budget.memory.reserve(entries.length * Size.text);
    dict[OTHER_ENTRIES] = joined(dict[OTHER_ENTRIES] ?? null, entries);
  }

  #memoize(index: number): void {
    const node = this.#top();
    this.#memoized += 1;
    if (!this.#memo.has(index)) return;
    this.#memo.set(index, node);
    if (typeof node === 'object' && node !== null) this.#shared.add(node);
  }

  #pushMemoized(index: number): void {
    const node = this.#memo.get(index);
    if (node === undefined) this.#fail(`it refers to the unknown value ${index}`);
    // A string or big integer is not copied here, but each reference takes its full length when it is serialized again.
    const length = typeof node === 'string' ? node.length : typeof node === 'bigint' ? node.toString(16).length : 0;
    this.#budget.spend(Size.scalar + length, 'copies');
    this.#stack.push(node);
  }

  #top(): Node {
    this.#require(1);
    return this.#stack.at(-1) as Node;
  }

  #pop(): Node {
    this.#require(1);
    return this.#stack.pop() as Node;
  }

  #popMany(count: number): Node[] {
    this.#require(count);
    return this.#stack.splice(-count);
  }

  #popToMark(): Node[] {
    return this.#stack.splice(this.#marks.pop() ?? this.#fail('a mark is missing'));
  }

  #require(count: number): void {
    if (this.#stack.length - (this.#marks.at(-1) ?? 0) < count) this.#fail('a value is missing');
  }

  #fail(reason: string): never {
    return this.#scanner.fail(reason);
  }
}

/** Returns `list` followed by `items`. An empty list is replaced, because V8 would give it room for 17 items. */
function joined(list: Node[] | null, items: Node[]): Node[] {
  if (list === null || list.length === 0) return items;
  append(list, items);
  return list;
}
