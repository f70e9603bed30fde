/**
 * The command that calls a script. A chunk of calls has thousands of short arguments. ioredis measures and concatenates
 * each, which allocates several times the size of the command.
 */
import { Command } from 'ioredis';

/** The bytes between two arguments, by the length of the second. */
const SEPARATORS = Array.from({ length: 1024 }, (_, length) => separatorOf(length));

function separatorOf(length: number): string {
  return `\r\n$${length}\r\n`;
}

export class ScriptCommand extends Command {
  override toWritable(socket: object): string | Buffer {
    const { args } = this;
    const parts = Array<string>(2 * args.length + 2);
    parts[0] = `*${args.length + 1}${separatorOf(this.name.length)}${this.name}`;
    for (let at = 0; at < args.length; at += 1) {
      const arg: unknown = args[at];
      if (typeof arg !== 'string') return super.toWritable(socket);
      parts[2 * at + 1] = SEPARATORS[arg.length] ?? separatorOf(arg.length);
      parts[2 * at + 2] = arg;
    }
    parts[2 * args.length + 1] = '\r\n';
    const text = parts.join('');
    // The lengths are in bytes only if all characters are ASCII.
    return Buffer.byteLength(text) === text.length ? text : super.toWritable(socket);
  }
}
