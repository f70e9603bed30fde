/** Splits a pickle into its opcodes and their arguments, without interpreting them. */
import { DecodeError } from '../../errors.ts';
import { Op } from './opcodes.ts';

export const MAX_OPCODES = 10_000_000;

/** By opcode, the size of a fixed argument, and the size of the length that precedes a variable one. */
const FIXED_SIZE = tableOf({
  1: [Op.BININT1, Op.BINGET, Op.BINPUT],
  2: [Op.BININT2],
  4: [Op.BININT, Op.LONG_BINGET, Op.LONG_BINPUT],
  8: [Op.BINFLOAT, Op.FRAME],
});
const LENGTH_SIZE = tableOf({
  1: [Op.LONG1, Op.SHORT_BINUNICODE, Op.SHORT_BINBYTES],
  4: [Op.LONG4, Op.BINUNICODE, Op.BINBYTES],
  8: [Op.BINUNICODE8, Op.BINBYTES8, Op.BYTEARRAY8],
});
const KNOWN: ReadonlySet<number> = new Set(Object.values(Op).filter((opcode) => opcode !== Op.PROTO));

/** Maximum size of an integer in bytes. It is enough for Python's limit of 4,300 decimal digits. */
const MAX_INT_BYTES = 1800;
const NEWLINE = 0x0a;

export class Scanner {
  readonly #data: Buffer;
  /** The range of the current opcode's argument. */
  #start = 0;
  #end = 0;
  #count = 0;

  /** @throws DecodeError if the data is not a pickle of a supported protocol */
  constructor(data: Buffer) {
    this.#data = data;
    const hasProtocol = data[0] === Op.PROTO;
    this.#advance(hasProtocol ? 2 : 1);
    const protocol = hasProtocol ? data.readUInt8(1) : 0;
    if (protocol < 2 || protocol > 5) this.fail('it does not begin as protocols 2 to 5 do');
  }

  /** Moves to the next opcode and returns it. @throws DecodeError */
  next(): number {
    this.#count += 1;
    if (this.#count > MAX_OPCODES) this.fail(`it has more than ${MAX_OPCODES} opcodes`);
    this.#advance(1);
    const opcode = this.#data[this.#start] as number;
    if (!KNOWN.has(opcode)) this.fail(`the opcode 0x${opcode.toString(16)} does not describe data`);
    this.#advance(this.#argumentSize(opcode));
    return opcode;
  }

  /** Returns the argument as a view of the pickle. */
  bytes(): Buffer {
    return this.#data.subarray(this.#start, this.#end);
  }

  uint(): number {
    const size = this.#end - this.#start;
    return size === 8 ? Number(this.#data.readBigUInt64LE(this.#start)) : this.#data.readUIntLE(this.#start, size);
  }

  int(): number {
    return this.#data.readInt32LE(this.#start);
  }

  float(): number {
    return this.#data.readDoubleBE(this.#start);
  }

  fail(reason: string): never {
    throw new DecodeError(`invalid pickle at byte ${this.#end}: ${reason}`);
  }

  #argumentSize(opcode: number): number {
    if (opcode === Op.GLOBAL) return this.#lineEnd(this.#lineEnd(this.#end)) - this.#end;
    const lengthSize = LENGTH_SIZE[opcode] as number;
    if (lengthSize === 0) return FIXED_SIZE[opcode] as number;
    this.#advance(lengthSize);
    const size = this.uint();
    return opcode === Op.LONG4 && size > MAX_INT_BYTES ? this.fail('an integer has too many digits') : size;
  }

  #lineEnd(start: number): number {
    const end = this.#data.indexOf(NEWLINE, start);
    return end === -1 ? this.fail('it ends too early') : end + 1;
  }

  #advance(size: number): void {
    if (size > this.#data.length - this.#end) this.fail('it ends too early');
    this.#start = this.#end;
    this.#end += size;
  }
}

function tableOf(opcodesBySize: Readonly<Record<number, readonly number[]>>): Uint8Array {
  const table = new Uint8Array(256);
  for (const [size, opcodes] of Object.entries(opcodesBySize))
    for (const opcode of opcodes) table[opcode] = Number(size);
  return table;
}
