import { fileErrorReason } from '../../util/system/file-errors.ts';
import { CommandError } from './exit-codes.ts';

/** Returns the error for a failed file operation, such as `Error: cannot read a.json: it does not exist`. */
export function fileError(exitCode: number, what: string, cause: unknown): CommandError {
  return new CommandError(exitCode, `Error: ${what}: ${fileErrorReason(cause)}`, { cause });
}
