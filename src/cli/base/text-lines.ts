/** Reads a stream of any size line by line, in the encodings that `config/read-text.ts` accepts. */
import { isUtf8 } from 'node:buffer';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { encodingOf } from '../../config/read-text.ts';
import { CommandError, EX_FAILURE } from './exit-codes.ts';

/**
 * Yields each line, or null for a line that is not valid UTF-8.
 *
 * @param name - names the input in errors.
 * @throws CommandError if the input is compressed, or is not text.
 */
export async function* textLines(input: AsyncIterable<Buffer>, name: string): AsyncGenerator<string | null> {
  for await (const line of createInterface({ input: Readable.from(utf8Bytes(input, name)), crlfDelay: Infinity })) {
    const bytes = Buffer.from(line, 'latin1');
    yield isUtf8(bytes) ? bytes.toString().replace(/^\uFEFF/u, '') : null;
  }
}

/** Yields the input's UTF-8 bytes as one character each, so that invalid bytes survive the split into lines. */
async function* utf8Bytes(input: AsyncIterable<Buffer>, name: string): AsyncGenerator<string> {
  let convert: Converter | undefined;
  for await (const chunk of input) {
    convert ??= converterFor(chunk, name);
    yield convert(chunk).toString('latin1');
  }
}

type Converter = (chunk: Buffer) => Buffer;

function converterFor(start: Buffer, name: string): Converter {
  const notText = new CommandError(EX_FAILURE, `Error: ${name} is not valid UTF-8; save the file as UTF-8`);
  if (start[0] === 0x1f && start[1] === 0x8b) {
    throw new CommandError(EX_FAILURE, `Error: ${name} is compressed; unpack it with gunzip`);
  }
  const encoding = encodingOf(start);
  if (encoding === 'utf-8') {
    // Reject UTF-16 that has no byte order mark, which `encodingOf` takes for UTF-8. UTF-16 stores each ASCII character
    // with a zero byte, so such input has a zero among its first two bytes.
    if (start.subarray(0, 2).includes(0)) throw notText;
    return (chunk) => chunk;
  }
  const decoder = new TextDecoder(encoding, { fatal: true });
  return (chunk) => {
    try {
      return Buffer.from(decoder.decode(chunk, { stream: true }));
    } catch {
      throw notText;
    }
  };
}
