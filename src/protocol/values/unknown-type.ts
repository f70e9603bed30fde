import { DecodeError } from '../../errors.ts';

/** Well-formed data that holds a value of a type which this process does not know, such as a pickled Django model. */
export class UnknownTypeError extends DecodeError {
  // Callers and stored results know it as a DecodeError.
  override readonly name = 'DecodeError';
}
