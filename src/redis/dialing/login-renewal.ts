/** Reauthenticates an open connection when its credentials change, before the old credentials expire. */
import { setTimeout } from '../../util/async/timers.ts';
import {
  authenticate,
  currentCredentials,
  expiredForMs,
  type Credentials,
  type CredentialSource,
} from '../address/credentials.ts';
import { asError, explain } from '../base/errors.ts';
import { reportBackgroundError } from '../base/background-errors.ts';

const MIN_DELAY_MS = 1_000;
const RETRY_MS = 10_000;

export interface Login {
  readonly source: CredentialSource;
  readonly credentials: Credentials;
}

/**
 * Starts checking periodically for new credentials.
 *
 * @param logIn - sends AUTH with the given arguments. If Redis rejects them, the connection keeps its previous login.
 * @returns a function that stops the checks. Call it when the socket closes.
 */
export function renewLogin(
  { source, credentials }: Login,
  displayUrl: string,
  logIn: (args: readonly string[]) => Promise<unknown>,
): () => void {
  let used = credentials;
  let timer: NodeJS.Timeout;
  const ended = new AbortController();
  const schedule = (maxMs: number): void => {
    if (ended.signal.aborted) return;
    const leftMs = (used.expiresAtMs ?? Infinity) - Date.now();
    // Look for new credentials when half of the current ones' remaining lifetime has passed. If they have already
    // expired, wait as long as they have been expired, so that the delay doubles with each check. `expiredForMs` tracks
    // that time outside this function, because a subscriber connection reconnects for every new password, which calls
    // `renewLogin` anew and would reset the backoff.
    const delayMs = leftMs > 0 ? leftMs / 2 : (expiredForMs(source) ?? -leftMs);
    timer = setTimeout(() => void renew(), Math.min(maxMs, Math.max(delayMs, MIN_DELAY_MS))).unref();
  };
  const renew = async (): Promise<void> => {
    try {
      const next = await currentCredentials(source);
      if (ended.signal.aborted) return;
      const hasChanged = (['username', 'password', 'untrimmed'] as const).some((key) => next[key] !== used[key]);
      if (hasChanged) await authenticate(next, logIn);
      used = next;
      schedule(source.checkMs);
    } catch (error) {
      if (!ended.signal.aborted)
        reportBackgroundError(`A connection to ${displayUrl} keeps its old login: ${explain(asError(error)).message}`);
      schedule(Math.min(source.checkMs, RETRY_MS));
    }
  };
  schedule(source.checkMs);
  return () => {
    ended.abort();
    clearTimeout(timer);
  };
}
