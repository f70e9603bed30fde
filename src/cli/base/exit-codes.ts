/** Exit codes of the CLI. They match those of Celery 5.6.3 (celery/platforms.py and click). */

export const EX_OK = 0;
/** The command could not start, or failed. */
export const EX_FAILURE = 1;
/** The command line is invalid: an unknown option, a bad value, or an app that cannot be loaded. */
export const EX_USAGE = 2;
/** No worker replied, or the broker is unreachable. */
export const EX_UNAVAILABLE = 69;
/** The pidfile belongs to a running process, or a file cannot be written. */
export const EX_CANTCREAT = 73;

/** An error that makes the CLI print the message unchanged and exit with `exitCode`. */
export class CommandError extends Error {
  readonly exitCode: number;
  constructor(exitCode: number, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.name = 'CommandError';
    this.exitCode = exitCode;
  }
}
