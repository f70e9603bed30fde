import { DecodeError } from '../../errors.ts';

/**
 * Data that Python may be able to read, but this process cannot: a value of an unknown type, such as a pickled Django
 * model, or a structure that contains itself, is too deep or would exhaust the heap. A worker fails its task.
 */
export class UnsupportedValueError extends DecodeError {
  // Callers and stored results know it as a DecodeError.
  override readonly name = 'DecodeError';
}

/** Content that is refused for its size, before any of it is decoded or its signature is checked. A worker fails its task. */
export class TooLargeError extends DecodeError {
  override readonly name = 'DecodeError';
}
