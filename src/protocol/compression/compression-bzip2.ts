/**
 * Decompresses bzip2 like Python's `bz2.decompress`: concatenated streams are supported and trailing data is ignored.
 * The decoder is pure JavaScript (a few MB per second) and works byte by byte, so it can be stopped at the size limit.
 * Apart from the output, it keeps one block of at most 900,000 symbols (3.6 MB) in memory.
 */
import Bunzip from 'seek-bzip';
import { DecodeError } from '../../errors.ts';
import { BoundedOutput } from './bounded-output.ts';

class Input extends Bunzip.Stream {
  readonly #data: Buffer;
  offset = 0;

  constructor(data: Buffer) {
    super();
    this.#data = data;
  }

  /** Throws at the end of the input, because the decoder would otherwise continue with zeros. */
  override readByte(): number {
    const byte = this.#data[this.offset];
    if (byte === undefined) throw new DecodeError('bzip2 content ends too early');
    this.offset += 1;
    return byte;
  }
}

/**
 * @throws DecodeError if the data is truncated or the output exceeds `maxBytes`, or the decoder's own error on corrupt
 * data.
 */
export function bzip2Decompress(data: Buffer, maxBytes: number): Buffer {
  const input = new Input(data);
  const output = new BoundedOutput(maxBytes);
  do {
    Bunzip.decode(input, output);
  } while (data.toString('latin1', input.offset, input.offset + 3) === 'BZh');
  return output.toBuffer();
}
