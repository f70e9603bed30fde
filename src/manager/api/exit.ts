/**
 * The exit of the API: serializes every reply, error, server-sent event and WebSocket message, and masks its secrets
 * for a caller who may not see them. A new field is masked without being named here.
 *
 * The schema tells the API's own field names, such as a limit's `key`, from names in a task's data, which can mark a
 * secret. Whatever the schema does not declare counts as data.
 */
import type { Request } from 'express';
import { z } from 'zod';
import { maskedText, STARS } from '../../util/values/masked-text.ts';
import { isSecretName, isSecretLabel, type SecretNames } from '../../util/values/secret-names.ts';
import { JobDocument, MetricsText } from './documents.ts';
import { seesSecretsOf, type Principal } from './principal.ts';
import { jsonReplacer } from './schemas.ts';

/** The receiver of a response. */
interface Audience {
  readonly secretNames: SecretNames;
  readonly principal: Principal | null;
  /** The owner of the job that the whole request is about. */
  readonly owner: string | null;
}

type Schema = z.core.$ZodType | undefined;

const ANONYMOUS: Audience = { secretNames: [], principal: null, owner: null };
const MAX_DEPTH = 200;
/** Fields that clients send back in links and filters. In them, a name such as `auth:high` is not a header line. */
const IDENTIFIER_FIELD =
  /(?:^|_)(?:id|name|queue|worker|task|consumer|key|cursor|type|user|subject|holder|as|from|in|of|after|filter)s?$/u;
const IDENTIFIER = /^(?!.*(?::\/\/|\.eyJ))[\w.:@/*-]+$/u;

const audiences = new WeakMap<Request, Audience>();

export const audienceOf = (request: Request): Audience => audiences.get(request) ?? ANONYMOUS;

/** Adds to what is known about the receiver of a request's response. Until then, it counts as anonymous. */
export function describeAudience(request: Request, known: Partial<Audience>): void {
  audiences.set(request, { ...audienceOf(request), ...known });
}

/** Returns the text to send in answer to the request: JSON, or plain text if `body` is a string. */
export function outgoingText(request: Request, body: unknown, schema: Schema): string {
  const audience = audienceOf(request);
  const shown = seesSecretsOf(audience.principal, audience.owner)
    ? forOwner(body, schema, audience)
    : masked(body, schema, audience, false, 0);
  return typeof shown === 'string' ? shown : JSON.stringify(shown, jsonReplacer);
}

/** Masks only the errors of a job. Its data is its owner's, but an error can quote the app's own keys. Admins see both. */
function forOwner(value: unknown, declared: Schema, audience: Audience): unknown {
  const schema = unwrapped(declared);
  if (audience.principal?.role === 'admin' || typeof value !== 'object' || value === null) return value;
  if (schema instanceof z.ZodArray && Array.isArray(value))
    return value.map((item) => forOwner(item, schema.element, audience));
  if (!(schema instanceof z.ZodObject)) return value;
  const fields = value as Record<string, unknown>;
  // A line of the log may have an error in its message.
  const isError = (name: string): boolean => name === 'error' || (name === 'message' && 'level' in schema.shape);
  return Object.fromEntries(
    Object.entries(fields).map(([name, item]) => {
      const field = fieldOf(schema, name);
      return [name, isError(name) ? masked(item, field, audience, false, 0) : forOwner(item, field, audience)];
    }),
  );
}

function masked(value: unknown, declared: Schema, audience: Audience, isIdentifier: boolean, depth: number): unknown {
  const { principal, secretNames } = audience;
  if (declared === MetricsText) return maskedLabels(String(value), audience);
  if (typeof value === 'string')
    return isIdentifier && IDENTIFIER.test(value) ? value : maskedText(value, Infinity, secretNames);
  if (typeof value !== 'object' || value === null) return value;
  // Bytes can hold anything, in any encoding.
  if (depth > MAX_DEPTH || ArrayBuffer.isView(value)) return STARS;
  const schema = unwrapped(declared);
  const inner = (item: unknown, of?: Schema, isName = false): unknown => masked(item, of, audience, isName, depth + 1);
  const isLabel = (item: unknown): boolean =>
    typeof item === 'string' && /^[\w.[\]-]{1,100}$/u.test(item) && isSecretLabel(item, secretNames);
  if (Array.isArray(value)) {
    if (schema instanceof z.ZodArray) return value.map((item) => inner(item, schema.element, isIdentifier));
    // A pair, or a flat list of headers: ['Cookie', '...'].
    return value.map((item, i) => (isLabel(value[i - 1]) ? STARS : inner(item)));
  }
  const fields = value as Record<string, unknown>;
  if (typeof fields['toJSON'] === 'function') return inner((value as { toJSON(): unknown }).toJSON());
  if (schema === JobDocument && seesSecretsOf(principal, fields['user_id'] as string | null))
    return forOwner(value, schema, audience);
  return Object.fromEntries(
    Object.entries(fields).map(([name, item]) => {
      const field = fieldOf(schema, name);
      if (field !== undefined) return [name, inner(item, field, IDENTIFIER_FIELD.test(name))];
      // The second form is { name: 'Cookie', value: '...' }.
      const isSecret =
        isSecretName(name, secretNames) || (/^value$/iu.test(name) && Object.values(fields).some(isLabel));
      return [inner(name), isSecret && item != null ? STARS : inner(item, undefined, isIdentifier)];
    }),
  );
}

/** Masks each label's value separately, because a single malformed line makes Prometheus discard the whole scrape. */
function maskedLabels(text: string, audience: Audience): string {
  return text.replaceAll(/="((?:[^"\\]|\\.)*)"/gu, (label, value: string) =>
    masked(value, undefined, audience, true, 0) === value ? label : `="${STARS}"`,
  );
}

function unwrapped(schema: Schema): Schema {
  return schema instanceof z.ZodOptional || schema instanceof z.ZodNullable ? unwrapped(schema.unwrap()) : schema;
}

function fieldOf(schema: Schema, name: string): Schema {
  if (schema instanceof z.ZodUnion) return schema.options.map((option) => fieldOf(option, name)).find(Boolean);
  return schema instanceof z.ZodObject && Object.hasOwn(schema.shape, name)
    ? (schema.shape[name] as Schema)
    : undefined;
}
