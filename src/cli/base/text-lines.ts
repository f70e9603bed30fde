/** Reads a stream of any size line by line, in the encodings that `config/read-text.ts` accepts. */
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { decodeText } from '../../config/read-text.ts';
import { encoding } from '../../util/packages.cjs';
import { CommandError, EX_FAILURE } from './exit-codes.ts';

/**
 * Yields each line, or null for a line that is not valid UTF-8.
 *
 * @param name - names the input in errors.
 * @throws CommandError if the input is compressed.
 */
export async function* textLines(input: AsyncIterable<Buffer>, name: string): AsyncGenerator<string | null> {
  for await (const line of createInterface({ input: Readable.from(utf8Bytes(input, name)), crlfDelay: Infinity })) {
    const text = decodeText(Buffer.from(line, 'latin1'));
    yield typeof text === 'string' ? text : null;
  }
}

/** Yields the input's UTF-8 bytes as one character each, so that invalid bytes survive the split into lines. */
async function* utf8Bytes(input: AsyncIterable<Buffer>, name: string): AsyncGenerator<string> {
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  for await (const chunk of input) {
    if (decoder === undefined && chunk[0] === 0x1f && chunk[1] === 0x8b)
      throw new CommandError(EX_FAILURE, `Error: ${name} is compressed; unpack it with gunzip`);
    decoder ??= new TextDecoder(encoding().getBOMEncoding(chunk) ?? 'utf-8');
    const bytes = decoder.encoding === 'utf-8' ? chunk : Buffer.from(decoder.decode(chunk, { stream: true }));
    yield bytes.toString('latin1');
  }
}
