import { DecodeError } from '../../errors.ts';

/**
 * Data that Python may be able to read, but this process cannot: a value of an unknown type, such as a pickled Django
 * model, or a structure that contains itself or is too deep.
 */
export class UnsupportedValueError extends DecodeError {
  // Callers and stored results know it as a DecodeError.
  override readonly name = 'DecodeError';
}

/** Content that is refused before it is decoded, because that could exhaust the heap. A worker fails its task. */
export class DecodeLimitError extends UnsupportedValueError {}
