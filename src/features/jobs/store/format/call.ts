/**
 * Identifies the call that progress belongs to. A task id does not: a chain that is sent twice repeats its ids, and a
 * corrected call may reuse one. So a call is a hash of its task, arguments and scope. A retry or a resume may change
 * those, and carries the hash of the first attempt in a header.
 */
import { hash } from 'node:crypto';
import type { Config } from '../../../../config/config.ts';
import { argumentsWithoutJob } from '../../../../protocol/job-message.ts';
import { CALL_HEADER } from '../../../../protocol/origin.ts';
import { readWholeMessage } from '../../../../protocol/read-message.ts';
import { headerValue, scopedKey, type ScopeConfig } from '../../../../protocol/scope.ts';
import { dumps } from '../../../../protocol/serializers/json.ts';
import { acceptSet } from '../../../../protocol/serializers/serializers.ts';
import { pyRepr } from '../../../../protocol/values/python-repr.ts';
import { tryOr } from '../../../../util/values/try-or.ts';

type Fields = Readonly<Record<string, unknown>>;

export interface Call {
  readonly task: string;
  readonly args: readonly unknown[];
  readonly kwargs: Fields;
  /** The custom headers. */
  readonly headers: Fields;
}

export type CallConfig = ScopeConfig & Pick<Config, 'acceptContent' | 'celeriacMaxMessageBytes'>;

const HASH_LENGTH = 32;
const HASH = /^[\da-f]{32}$/u;

/** Returns the hash of the call's first attempt. */
export function callOf(config: ScopeConfig, call: Call): string {
  return inheritedCall(call.headers) ?? hashOf(config, call);
}

/** Returns the hash that an earlier attempt has passed on, if any. */
export function inheritedCall(headers: Fields): string | undefined {
  const given = headerValue(headers, CALL_HEADER);
  return typeof given === 'string' && HASH.test(given) ? given : undefined;
}

/** Returns the hash of this very attempt. */
export function hashOf(config: ScopeConfig, { task, args, kwargs, headers }: Call): string {
  const named = Object.entries(argumentsWithoutJob(kwargs, () => false, headers));
  return digestOf([scopedKey(config, headers, task), args, named.sort(([a], [b]) => (a < b ? -1 : 1))]);
}

/** Returns the hash of values that have come in a message. */
export function digestOf(values: readonly unknown[]): string {
  // Pickle and YAML carry values that JSON cannot, such as sets.
  return hash('sha256', tryOr(() => dumps(values), undefined) ?? pyRepr(values), 'hex').slice(0, HASH_LENGTH);
}

/** Reads a call from its message. The decoded arguments of a run do not serve, because its handler may have changed them. */
export async function readCall(config: CallConfig, raw: string): Promise<Call> {
  const options = { accept: acceptSet(config.acceptContent), maxBytes: config.celeriacMaxMessageBytes };
  const { headers, body } = await readWholeMessage(raw, options);
  return { task: headers.task, args: body.args, kwargs: body.kwargs, headers: headers.custom };
}
