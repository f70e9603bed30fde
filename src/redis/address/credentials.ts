/**
 * Provides rotating credentials from a file or a function. Counterpart: redis-py's CredentialProvider, as used by kombu
 * 5.7.
 *
 * A credential source is plain data, so that it can be passed to other threads. A provider function stays in the thread
 * that registered it, and serves other threads over a BroadcastChannel. If that thread is blocked, the other threads
 * use the function's last result.
 */
import { randomUUID } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { BroadcastChannel, getEnvironmentData, isMainThread, setEnvironmentData } from 'node:worker_threads';
import type { CredentialProvider } from '../../config/kinds.ts';
import { tryLenientJson } from '../../config/lenient-json.ts';
import { decodeSecret, readText } from '../../config/read-text.ts';
import { BrokerConnectionError, ConfigError } from '../../errors.ts';
import { setTimeout } from '../../util/async/timers.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { reportBackgroundError } from '../base/background-errors.ts';
import { asError, isReplyError, replyCode } from '../base/errors.ts';
import { rejectAfter } from '../../util/async/with-timeout.ts';

export interface CredentialSource {
  /** Name of the setting, for error messages. */
  readonly setting: string;
  readonly from: { readonly file: string } | { readonly channel: string };
  /** The username to use if the provided credentials do not include one. */
  readonly username: string | null;
  /** Maximum interval at which an open connection checks for new credentials. */
  readonly checkMs: number;
}

export interface Credentials {
  readonly username: string | null;
  readonly password: string;
  /** Expiry time of the credentials in Unix milliseconds, or null if it is unknown. */
  readonly expiresAtMs: number | null;
  /**
   * A file's content up to its last line ending, if that differs from `password`. Spaces or a byte order mark can be
   * part of a password, and only Redis knows if they are.
   */
  readonly untrimmed?: string;
}

/** Default interval for rereading a credentials file. Matches kombu's `reauth_check_interval`. */
const FILE_CHECK_MS = 10_000;
/**
 * Default interval for calling a provider function. It is long because each call may create a new token, and every
 * subscriber connection must reconnect for a new token.
 */
const FUNCTION_CHECK_MS = 300_000;
/** Timeout for one call of a provider function. */
const FUNCTION_TIMEOUT_MS = 30_000;
/**
 * How long a thread waits for fresh credentials from the thread that has the provider function. After that it uses the
 * previous ones. It is short because the connection may be needed to renew the worker's registration in Redis, without
 * which the worker is considered dead.
 */
const THREAD_TIMEOUT_MS = 1_000;

/** An expiry time below this is before 1974 in milliseconds, so it is probably in seconds. */
const MAX_SECONDS = 1e11;

const REQUEST = 'ask';

const channelOf = new WeakMap<CredentialProvider, string>();
/** The provider functions that were registered in this thread, by channel name. */
const functions = new Map<string, () => Promise<Credentials>>();
/**
 * For each credential source that currently returns already expired credentials, the time when it began to
 * (`performance.now()`).
 */
const expiredSince = new WeakMap<CredentialSource, number>();

export function credentialSource(
  given: CredentialProvider | string,
  setting: string,
  username: string | null,
  checkSeconds: unknown,
): CredentialSource {
  const isFile = typeof given === 'string';
  const defaultMs = isFile ? FILE_CHECK_MS : FUNCTION_CHECK_MS;
  return {
    setting,
    from: isFile ? { file: resolve(given) } : { channel: channelOf.get(given) ?? serve(given) },
    username,
    checkMs: typeof checkSeconds === 'number' && checkSeconds > 0 ? checkSeconds * 1000 : defaultMs,
  };
}

/**
 * Returns the current credentials from a source.
 *
 * @throws ConfigError if the file cannot be read; BrokerConnectionError for failures that may be temporary.
 */
export async function currentCredentials(source: CredentialSource): Promise<Credentials> {
  const { setting, from, username } = source;
  try {
    const found = await ('file' in from
      ? fromFile(from.file)
      : (functions.get(from.channel)?.() ?? fromThread(from.channel)));
    checkExpiry(source, found);
    return { ...found, username: found.username ?? username };
  } catch (cause) {
    const Failure = cause instanceof ConfigError ? ConfigError : BrokerConnectionError;
    throw new Failure(`${setting} gave no credentials: ${asError(cause).message}`, { cause });
  }
}

/** Returns for how long a source has provided only expired credentials, or null if its latest ones were valid. */
export function expiredForMs(source: CredentialSource): number | null {
  const since = expiredSince.get(source);
  return since === undefined ? null : performance.now() - since;
}

/**
 * Warns if a source returns credentials that have already expired. They are still used, because only Redis knows if
 * they work.
 */
function checkExpiry(source: CredentialSource, { expiresAtMs }: Credentials): void {
  if (expiresAtMs === null || expiresAtMs > Date.now()) {
    expiredSince.delete(source);
    return;
  }
  const advice =
    expiresAtMs < MAX_SECONDS
      ? 'expiresAt looks like seconds, but must be a Date or Unix milliseconds'
      : "expiresAt is in the past. Renew them earlier, and check this machine's clock";
  const text = `${source.setting} gave credentials that have already expired: ${advice}`;
  const isLogged = reportBackgroundError(text);
  if (expiredSince.has(source)) return;
  expiredSince.set(source, performance.now());
  // `isLogged` is false if nothing listens for background errors, which is the case outside a worker. Emit a process
  // warning instead, but only in the main thread, so that each helper thread does not repeat it.
  if (!isLogged && isMainThread) process.emitWarning(text, 'CeleriacWarning');
}

/** Calls `send` with the arguments of AUTH, and once more with the untrimmed password if Redis rejects the first. */
export async function authenticate<Reply>(
  { username, password, untrimmed }: Omit<Credentials, 'expiresAtMs'>,
  send: (args: readonly string[]) => Promise<Reply>,
): Promise<Reply> {
  const user = username === null ? [] : [username];
  try {
    return await send([...user, password]);
  } catch (error) {
    if (untrimmed === undefined || !isReplyError(error) || replyCode(error) !== 'WRONGPASS') throw error;
    return send([...user, untrimmed]);
  }
}

/**
 * Reads a credentials file. It contains either the bare password, or JSON in the format that a provider function
 * returns.
 */
async function fromFile(path: string): Promise<Credentials> {
  const bytes = await readFile(path).catch((cause: unknown) => {
    throw new ConfigError(`cannot read "${path}" (${String((cause as NodeJS.ErrnoException).code)})`, { cause });
  });
  const text = decodeSecret(bytes).trim();
  const value = tryLenientJson(text);
  // An invalid byte is an error only in the login itself, and not in a note beside it.
  const login = isObjectNotArray(value) && 'password' in value ? [value['username'], value['password']] : [text];
  if (login.join().includes('\uFFFD')) readText(path, bytes);
  if (/^(?:\{\s*["“”„«]|```\w*\n)/u.test(text)) {
    if (value instanceof Error) throw new Error(`"${path}" starts like JSON but is not valid JSON: ${value.message}`);
    return validateCredentials(value);
  }
  const found = validateCredentials(isObjectNotArray(value) && 'password' in value ? value : text);
  const untrimmed = bytes.toString().replace(/\r?\n$/u, '');
  return untrimmed === found.password ? found : { ...found, untrimmed };
}

function validateCredentials(given: unknown): Credentials {
  const { username = null, password, expiresAt = null } = isObjectNotArray(given) ? given : { password: given };
  if (typeof password !== 'string' || password === '' || (username !== null && typeof username !== 'string'))
    throw new Error('it must provide a password or { username, password }, as non-empty strings');
  const expiresAtMs = expiresAt === null ? null : new Date(expiresAt as number).getTime();
  if (Number.isNaN(expiresAtMs)) throw new Error('expiresAt must be a date, or Unix milliseconds');
  return { username: username || null, password, expiresAtMs };
}

/**
 * Makes a provider function available to all threads, and returns the name of its channel. Concurrent requests share
 * one call of the function.
 */
function serve(provider: CredentialProvider): string {
  const name = `celeriac:credentials:${randomUUID()}`;
  let inFlight: Promise<Credentials> | undefined;
  const call = async (): Promise<Credentials> => {
    const credentials = validateCredentials(await rejectAfter(FUNCTION_TIMEOUT_MS, Promise.resolve(provider())));
    setEnvironmentData(name, credentials);
    return credentials;
  };
  const current = (): Promise<Credentials> => (inFlight ??= call().finally(() => (inFlight = undefined)));
  const channel = new BroadcastChannel(name);
  channel.unref();
  channel.onmessage = () =>
    void current().then(
      (credentials) => channel.postMessage(credentials),
      (error: unknown) => channel.postMessage({ failure: asError(error).message }),
    );
  channelOf.set(provider, name);
  functions.set(name, current);
  return name;
}

async function fromThread(name: string): Promise<Credentials> {
  const last = getEnvironmentData(name) as Credentials | undefined;
  const channel = new BroadcastChannel(name);
  channel.unref();
  // If we have earlier credentials, this function waits only THREAD_TIMEOUT_MS for the thread that runs the provider
  // function, and then returns the earlier ones. Keep the channel open for longer than that, so that a late response is
  // still cached for the next call.
  const closing = setTimeout(() => channel.close(), FUNCTION_TIMEOUT_MS).unref();
  const response = new Promise<Credentials>((resolve, reject) => {
    channel.onmessage = (event) => {
      const { data } = event as { readonly data: typeof REQUEST | Credentials | { readonly failure: string } };
      if (data === REQUEST) return;
      clearTimeout(closing);
      channel.close();
      if ('failure' in data) {
        reject(new Error(data.failure));
        return;
      }
      setEnvironmentData(name, data);
      resolve(data);
    };
  });
  channel.postMessage(REQUEST);
  return last === undefined
    ? rejectAfter(FUNCTION_TIMEOUT_MS, response)
    : rejectAfter(THREAD_TIMEOUT_MS, response).catch(() => last);
}
