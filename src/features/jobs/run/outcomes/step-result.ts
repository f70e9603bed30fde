/** The stored form of a step's result. */
import { EncodeError } from '../../../../errors.ts';
import { loadsAsText } from '../../../../protocol/serializers/json.ts';
import { errorMessage } from '../../../../util/values/error-message.ts';
import { encodeData } from '../lists/result-data.ts';

const MAX_RESULT_MIB = 8;

/**
 * @param onReduced - called if functions, a request or a driver's internals are left out
 * @throws EncodeError, which names the step.
 */
export function encodeResult(name: string, value: unknown, onReduced?: () => void): string {
  let text: string;
  try {
    text = value === undefined ? '' : encodeData(value, onReduced);
    // A stored result that cannot be read would fail every later run.
    decodeResult(text);
  } catch (cause) {
    throw new EncodeError(`the result of step "${name}" cannot be stored: ${errorMessage(cause)}`, { cause });
  }
  if (Buffer.byteLength(text) <= MAX_RESULT_MIB * 2 ** 20) return text;
  throw new EncodeError(
    `the result of step "${name}" is larger than ${MAX_RESULT_MIB} MiB. Store the data elsewhere, and return its path or id`,
  );
}

export function decodeResult(text: string): unknown {
  return text === '' ? undefined : loadsAsText(text);
}
