import { DecodeError } from '../../errors.ts';

/**
 * Data that Python may be able to read, but this process cannot: a value of an unknown type, such as a pickled Django
 * model, or a structure that contains itself, is too deep or would exhaust the heap. A worker fails its task.
 */
export class UnsupportedValueError extends DecodeError {
  // Callers and stored results know it as a DecodeError.
  override readonly name = 'DecodeError';
}
