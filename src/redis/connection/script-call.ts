/** An EVALSHA command. A job makes about ten, each with dozens of short arguments, so it avoids what ioredis spends on each of those. */
import { Command } from 'ioredis';
import type { RedisArgument } from '../base/port.ts';

/** What precedes an argument, by its number of bytes. ioredis joins five strings for each argument, where two suffice. */
const HEADS = Array.from({ length: 256 }, (_, bytes) => headOf(bytes));

export class ScriptCall extends Command {
  /** @param args - becomes the command's own array */
  constructor(args: RedisArgument[], options: ConstructorParameters<typeof Command>[2]) {
    // The constructor would flatten nested arrays, which we do not have, and that takes longer than the rest of a call.
    super('EVALSHA', [], options);
    this.args = args;
    this.stringifyArguments();
  }

  override toWritable(socket: object): string | Buffer {
    let text = `*${this.args.length + 1}\r\n$7\r\nEVALSHA`;
    for (const arg of this.args) {
      if (typeof arg !== 'string') return super.toWritable(socket);
      const bytes = Buffer.byteLength(arg);
      text = text + (HEADS[bytes] ?? headOf(bytes)) + arg;
    }
    return `${text}\r\n`;
  }
}

function headOf(bytes: number): string {
  return `\r\n$${bytes}\r\n`;
}
