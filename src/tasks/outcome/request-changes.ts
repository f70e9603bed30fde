/**
 * Finds what task code has changed in its request: the tasks that follow it, and the headers for its retry.
 * Celery reads these from the request after the run (app/trace.py and Task.signature_from_request, 5.7.0). Here they
 * reach the worker in the outcome, so they have the same effect in every pool.
 */
import { EncodeError } from '../../errors.ts';
import { forwarded, loadsCall } from '../../protocol/forwarding.ts';
import { loadPickle } from '../../protocol/pickle/read.ts';
import { dumpPickle } from '../../protocol/pickle/write.ts';
import { dumps } from '../../protocol/serializers/json.ts';
import { readTaskBody, type TaskEmbed } from '../../protocol/task-message.ts';
import { watchChanges } from '../../util/values/change-watch.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import type { RunOutcome } from './outcome.ts';
import type { TaskRequest } from './request.ts';
import type { TaskLogger } from './task-logger.ts';

/** The links that a task may set to null. */
export const DROPPABLE_LINKS = ['chain', 'callbacks', 'errbacks'] as const;
const LINKS = [...DROPPABLE_LINKS, 'chord'] as const;

type Link = (typeof LINKS)[number];

export interface RequestChanges {
  readonly embed: Partial<TaskEmbed>;
  readonly headers: Record<string, unknown> | undefined;
}

type HasChanged = (current: unknown) => boolean;

/** Properties of the run's context, because the entries of a WeakMap would be promoted to V8's old generation. */
const LINKS_WATCH = Symbol.for('celeriac.linksWatch');
const HEADERS_WATCH = Symbol.for('celeriac.headersWatch');

interface Run {
  readonly request: TaskRequest;
  /** For each field, a function that checks whether it has changed. A field that was empty has none. */
  [LINKS_WATCH]?: Partial<Record<Link, HasChanged>>;
  [HEADERS_WATCH]?: HasChanged;
}

/**
 * Remembers the request as it is before any task code runs.
 *
 * @param isShared - true if other calls may get this run's outcome. They may have links that this call lacks, so setting
 * an absent link to null counts as a change too.
 */
export function watchRequest(run: Run, isShared: boolean): void {
  const { request } = run;
  if (!isEmpty(request.headers)) run[HEADERS_WATCH] = watchChanges(request.headers);
  if (!isShared && !hasLinks(request)) return;
  // In pool async these are the worker's own lists, which must stay as they are if the run has no outcome.
  request.chain &&= [...request.chain];
  request.callbacks &&= [...request.callbacks];
  request.errbacks &&= [...request.errbacks];
  const watch: Partial<Record<Link, HasChanged>> = {};
  for (const name of LINKS) if (request[name] !== null) watch[name] = watchChanges(request[name]);
  if (isShared) for (const name of DROPPABLE_LINKS) watch[name] ??= watchAbsentLink(request, name);
  run[LINKS_WATCH] = watch;
}

/** Returns a function that tells whether a link that is null has been assigned since this call, even with null. */
function watchAbsentLink(request: TaskRequest, name: Link): () => boolean {
  let link: unknown;
  Object.defineProperty(request, name, {
    get: () => link ?? null,
    set: (value: unknown) => {
      link = value;
    },
  });
  // `request.chain?.filter(...)` assigns undefined, which says nothing about the chain of another call.
  return () => link !== undefined;
}

/** Returns the names of the changed fields that hold other tasks. */
export function changedLinks({ request, [LINKS_WATCH]: watch }: Run): readonly Link[] {
  return LINKS.filter((name) => watch?.[name]?.(request[name]) ?? request[name] !== null);
}

function hasChangedHeaders({ request, [HEADERS_WATCH]: hasChanged }: Run): boolean {
  return hasChanged?.(request.headers) ?? !isEmpty(request.headers);
}

/**
 * Adds the changes, if there are any, to the outcome. Invalid ones are ignored with a warning if the run has not succeeded.
 * @throws EncodeError if those of a successful run are invalid.
 */
export function withRequestChanges(run: Run & { readonly logger: TaskLogger }, outcome: RunOutcome): RunOutcome {
  const { request } = run;
  if (outcome.kind !== 'retry' && !hasLinks(request) && run[LINKS_WATCH] === undefined) return outcome;
  const links = changedLinks(run);
  const hasNewHeaders = outcome.kind === 'retry' && hasChangedHeaders(run);
  if (links.length === 0 && !hasNewHeaders) return outcome;
  try {
    // oxlint-disable-next-line typescript/prefer-nullish-coalescing -- as in Celery, any falsy value stands for none
    const embed = Object.fromEntries(links.map((name) => [name, forwarded(request[name]) || null]));
    const requestChanges = encode([[], hasNewHeaders ? { headers: { ...forwarded(request.headers) } } : {}, embed]);
    readRequestChanges(requestChanges);
    return { ...outcome, requestChanges };
  } catch (cause) {
    const names = [...links, ...(hasNewHeaders ? ['headers'] : [])].map((name) => `request.${name}`).join(', ');
    const text = `the changed ${names} cannot be sent: ${errorMessage(cause)}`;
    if (outcome.kind === 'success') throw new EncodeError(text, { cause });
    run.logger.warn(`${text}. The change is ignored`);
    return outcome;
  }
}

/** Decodes the `requestChanges` of an outcome. */
export function readRequestChanges(text: string): RequestChanges {
  const decoded = text.startsWith('[') ? loadsCall(text) : loadPickle(Buffer.from(text, 'base64'));
  const { embed, kwargs } = readTaskBody(decoded);
  const given = (decoded as object[])[2] as object;
  return {
    embed: Object.fromEntries(LINKS.filter((name) => name in given).map((name) => [name, embed[name]])),
    headers: kwargs['headers'] as RequestChanges['headers'],
  };
}

/** Encodes the changes like a message's body. One that came as a pickle may have values that JSON cannot represent. */
function encode(body: unknown): string {
  try {
    return dumps(body);
  } catch (error) {
    try {
      return dumpPickle(body).toString('base64');
    } catch {
      throw error;
    }
  }
}

function hasLinks({ chain, callbacks, errbacks, chord }: TaskRequest): boolean {
  return chain !== null || callbacks !== null || errbacks !== null || chord !== null;
}

function isEmpty(object: object): boolean {
  for (const _ in object) return false;
  return true;
}
