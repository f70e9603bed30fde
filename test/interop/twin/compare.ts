/** Normalizes the observations of a program's run, so that equivalent runs produce identical text. */
import type { Seen } from './stage.ts';

const UUID = /[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}/gu;
/** The producer's ids are sequential, and the same in all runs. */
const COUNTED = /^\d{8}-0000-4000-8000-\d{12}$/u;
const TIME = /\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d[\d.]*(?:\+00:00|Z)?/gu;

/**
 * Keys that track a chord's counted parts and the worker that completes it. After a failure, Celery's claim expires.
 * celeriac's stays, so that a redelivered part does not fail the chord again.
 */
const COUNTING = /^celery-taskset-meta-.*\.[cdt]$/u;

/** Fields that depend on the run or the language: `gone` ones are removed, and of `there` ones only presence counts. */
const OF_THE_RUN: Readonly<Record<string, 'gone' | 'there'>> = {
  lang: 'gone',
  origin: 'gone',
  delivery_tag: 'gone',
  reply_to: 'there',
  timestamp: 'gone',
  clock: 'gone',
  pid: 'gone',
  utcoffset: 'gone',
  celeriac_group: 'gone',
  celeriac_chord_body: 'gone',
  celeriac_sent_at: 'gone',
  runtime: 'there',
  traceback: 'there',
  expiration: 'there',
};

export function normalised(seen: Seen): Normalised {
  const names = new Map<string, string>();
  const lasts = lastOfHeaders(seen.messages);
  const renamed = (text: string): string =>
    text
      .replace(LINEAGE, (all, field: string, id: string) => (lasts.has(id) ? field + (lasts.get(id) ?? '') : all))
      .replace(UUID, (id) => (COUNTED.test(id) ? id : (names.get(id) ?? '?')))
      .replace(TIME, 'time')
      .replace(RESULT, '"result":"a result"');
  const texts = seen.messages.map((message) => JSON.stringify(plain(message)));
  // Ids that a worker made get their names from the messages they stand in, in an order that does not depend on them.
  for (;;) {
    const open = texts
      .filter((text) => (text.match(UUID) ?? []).some((id) => !COUNTED.test(id) && !names.has(id)))
      .toSorted((one, other) => (renamed(one) < renamed(other) ? -1 : 1));
    if (open[0] === undefined) break;
    for (const id of open[0].match(UUID) ?? [])
      if (!COUNTED.test(id) && !names.has(id)) names.set(id, `made${names.size}`);
  }
  const rest = (value: unknown): unknown => JSON.parse(renamed(JSON.stringify(plain(value))));
  const events = Object.fromEntries(Object.entries(seen.events).filter(([id]) => !id.startsWith('sentinel')));
  return {
    sent: rest(seen.sent),
    read: rest(seen.read),
    messages: texts
      .map(renamed)
      .toSorted()
      .map((text) => JSON.parse(text) as Fields),
    states: sorted(rest(seen.states)),
    events: sorted(
      rest(Object.fromEntries(Object.entries(events).map(([id, list]) => [id, inAnyOrder(list.map(withoutQueue))]))),
    ),
    left: sorted(rest(Object.fromEntries(Object.entries(seen.left).filter(([key]) => !COUNTING.test(key))))),
  };
}

/** Only a celeriac worker reports the queue in `task-received`. */
function withoutQueue(event: unknown): unknown {
  const { queue: _queue, ...rest } = event as Fields;
  return rest['type'] === 'task-received' ? rest : event;
}

/** A result as a result, in the language of the task. */
const RESULT = /"result":"(?:<(?:Async|Group)Result: |\[\[')[^"]*"/gu;

const LINEAGE = /((?:root_id|parent_id)\\?['"]: ?\\?['"])([\da-f-]{36})/gu;

/**
 * The parent and root of a chord's body depend on which header task finishes last, which is random. So in these fields,
 * each header task is replaced by its chord's name.
 */
function lastOfHeaders(messages: readonly Record<string, unknown>[]): Map<string, string> {
  const lasts = new Map<string, string>();
  for (const { headers, body } of messages) {
    const { id, root_id: root } = headers as Record<string, string>;
    const [, , embed] = body as [unknown, unknown, { chord?: { options: { task_id?: string } } } | null];
    const chord = embed?.chord?.options.task_id;
    if (chord === undefined) continue;
    for (const each of [id, root]) if (each !== undefined && !lasts.has(each)) lasts.set(each, `before ${chord}`);
  }
  return lasts;
}

/** Sorts events, because a retry may be received before the previous attempt is reported. */
function inAnyOrder(events: readonly unknown[]): unknown[] {
  const keyOf = (event: unknown): string => {
    const { type, retries } = event as Record<string, unknown>;
    return `${String(type)} ${String(retries)}`;
  };
  return events.toSorted((one, other) => (keyOf(one) < keyOf(other) ? -1 : 1));
}

const EXTENDED: ReadonlySet<string> = new Set([
  'name',
  'args',
  'kwargs',
  'worker',
  'retries',
  'queue',
  'group_id',
  'parent_id',
  'customer',
  'stamped_headers',
  'extended',
]);

/**
 * Detects the result of an unregistered task. Celery omits its group and parent, and stores null for the other fields.
 */
function isOfUnknown({ result }: Fields): boolean {
  return (result as Fields | null | undefined)?.['exc_type'] === 'NotRegistered';
}

/** Sorts keys, and removes the fields that depend on the run. */
function plain(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== 'object' || value === null) return value;
  const isUnknown = isOfUnknown(value as Fields);
  return Object.fromEntries(
    Object.entries(value)
      .filter(([name]) => OF_THE_RUN[name] !== 'gone' && !(isUnknown && EXTENDED.has(name)))
      .toSorted(([one], [other]) => (one < other ? -1 : 1))
      .map(([name, item]) => [name, OF_THE_RUN[name] === 'there' ? item !== null && item !== false : plain(item)])
      // A failure may be stored within the task that is to blame, or without any.
      .map(([name, item]) => [name, name === 'children' && item === null ? [] : item]),
  );
}

const sorted = (value: unknown): Fields =>
  Object.fromEntries(Object.entries(value as object).toSorted(([one], [other]) => (one < other ? -1 : 1)));

type Fields = Record<string, unknown>;
export interface Normalised {
  readonly sent: unknown;
  readonly read: unknown;
  readonly messages: readonly Fields[];
  readonly states: Fields;
  readonly events: Fields;
  readonly left: Fields;
}

/**
 * Removes from both sides the tasks that can no longer run because an earlier one failed. They were never sent. Celery
 * leaves their callers waiting, so only celeriac stores a state for them.
 */
export function withoutUnrun(theirs: Normalised, ours: Normalised): [Normalised, Normalised] {
  const idOf = (key: string): string => key.slice('celery-task-meta-'.length);
  const sent = new Set([...theirs.messages, ...ours.messages].map(({ headers }) => (headers as Fields)['id']));
  const unrun = new Set(
    Object.keys(ours.states)
      .filter((key) => !(key in theirs.states) && !sent.has(idOf(key)))
      .map(idOf),
  );
  if (unrun.size === 0) return [theirs, ours];
  // Their errbacks, and what follows those.
  const told = ours.messages.filter(({ headers }) => {
    const { id, parent_id: parent } = headers as Record<string, string>;
    if (id === undefined || parent === undefined || !unrun.has(parent)) return false;
    unrun.add(id);
    return true;
  });
  const without = ({ read, messages, states, events, left, ...rest }: Normalised): Normalised => {
    const kept = (all: Fields): Fields =>
      Object.fromEntries(
        Object.entries(all).filter(
          ([key]) => !unrun.has(key) && !unrun.has(idOf(key)) && !key.startsWith('celery-taskset-meta-'),
        ),
      );
    return {
      ...rest,
      read: readWithout(read, unrun),
      messages: messages.filter((message) => !told.includes(message)),
      states: kept(states),
      events: kept(events),
      left: kept(left),
    };
  };
  return [without(theirs), without(ours)];
}

/** Returns the caller's view without the tasks in `unrun`, and without the summary fields that they affect. */
function readWithout(value: unknown, unrun: ReadonlySet<string>): unknown {
  if (Array.isArray(value)) return value.map((item) => readWithout(item, unrun));
  if (typeof value !== 'object' || value === null) return value;
  if ('id' in value && unrun.has(String(value.id))) return 'not run';
  const summary = new Set(['completed', 'ready', 'failed', 'successful', 'got']);
  return Object.fromEntries(
    Object.entries(value)
      .filter(([name]) => !summary.has(name))
      .map(([name, item]) => [name, readWithout(item, unrun)]),
  );
}

/** Lists the differences between two values, as `path: one | other`. */
export function differences(one: unknown, other: unknown, path = ''): string[] {
  if (Object.is(one, other)) return [];
  if (typeof one === 'object' && typeof other === 'object' && one !== null && other !== null) {
    const keys = [...new Set([...Object.keys(one), ...Object.keys(other)])];
    return keys.flatMap((key) =>
      differences((one as Record<string, unknown>)[key], (other as Record<string, unknown>)[key], `${path}.${key}`),
    );
  }
  return [`${path}: ${JSON.stringify(one)} | ${JSON.stringify(other)}`];
}
