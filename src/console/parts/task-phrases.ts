/** The numbers in the sentences that explain a task and its workflow, each with the list of what it counts. */
import type { Api, Whereabouts } from '../documents.ts';
import { count, pluralize } from '../format.ts';
import { link } from '../route.ts';
import { counting, linkToTasks } from './count.tsx';
import type { Phrase } from './sentence.tsx';

type Workflow = Api<'WorkflowDocument'>;

/** How many tasks src/operations/state/explain.ts and src/operations/workflow/workflow.ts name before they count. */
const NAMED = { holders: 3, parts: 5, blocking: 3 };

const idsOf = (tasks: readonly { id: string }[]): string[] => tasks.map(({ id }) => id);

/** Returns the address of the first tasks of a list of waiting tasks, which are those ahead of the next one. */
export const linkToAhead = (ahead: number, filter: Record<string, string | undefined>): string =>
  counting(link('waiting', { ...filter, first: String(ahead) }), ahead);

export function phrasesOfWhy(why: Whereabouts, workflow: Workflow | undefined): Phrase[] {
  const { waits_for: waitsFor, gave_up: gaveUp } = why;
  const searched = gaveUp.map(({ place, queue, looked }) => ({
    after: 'after ',
    text: pluralize(looked, 'message'),
    href: link(place === 'dead-letter' ? 'dead-letters' : 'waiting', { queue: queue ?? undefined }),
  }));
  return [
    ...aheadPhrases(why),
    ...searched,
    ...(waitsFor?.kind === 'limit' ? limitPhrases(waitsFor) : []),
    ...(waitsFor?.kind === 'chord' ? chordPhrases(waitsFor, workflow) : []),
  ];
}

type WaitsFor<Kind> = Extract<Whereabouts['waits_for'], { kind: Kind }>;

function aheadPhrases({ ahead, queue, place, waits_for: waitsFor }: Whereabouts): Phrase[] {
  if (ahead === null || queue === null) return [];
  const limit = waitsFor?.kind === 'limit' && waitsFor.reason === 'permit' ? waitsFor : null;
  // Only the wait list of a known limit has the order in which its tasks will start.
  const href =
    place === 'queued'
      ? linkToAhead(ahead, { queue, state: 'queued' })
      : limit === null
        ? link('waiting', { queue, state: 'limited' })
        : linkToAhead(ahead, { queue, limit_name: limit.name, limit_key: limit.key ?? '*' });
  return [{ after: 'with ', text: `${pluralize(ahead, 'message')} ahead`, href }];
}

function limitPhrases({ name, key, concurrency, running, reserved }: WaitsFor<'limit'>): Phrase[] {
  const permits = (state: string, total: number): string =>
    counting(link('permits', name, { key: key ?? undefined, state }), total);
  const more = (state: string, total: number): Phrase[] =>
    total > NAMED.holders
      ? [{ after: 'and ', text: `${count(total - NAMED.holders)} more`, href: permits(state, total) }]
      : [];
  return [
    { text: `${count(running)} of ${count(concurrency ?? 0)} running`, href: permits('running', running) },
    { text: `${count(reserved)} reserved`, href: permits('reserved', reserved) },
    ...more('reserved', reserved),
    ...more('running', running),
  ];
}

function chordPhrases({ group_id, size, ended, missing }: WaitsFor<'chord'>, workflow: Workflow | undefined): Phrase[] {
  const more = missing.slice(NAMED.parts).map(({ task_id }) => task_id);
  return [
    ...(workflow === undefined ? [] : progressPhrases(workflow, { group_id, size, finished: ended })),
    { after: ', ', text: `${count(more.length)} more`, href: linkToTasks(more) },
  ];
}

/** Links both numbers of "has 2 of 3 parts". */
function progressPhrases(
  { tasks }: Workflow,
  { group_id, size, finished }: Pick<Workflow['chords'][number], 'group_id' | 'size' | 'finished'>,
): Phrase[] {
  if (size === null || finished === null) return [];
  const parts = tasks.filter((task) => task.group_id === group_id);
  const ended = parts.filter(
    ({ state, is_sent, is_blocking }) => is_sent && (!is_blocking || state === 'FAILURE' || state === 'REVOKED'),
  );
  return [
    { after: ' has ', text: count(finished), href: linkToTasks(idsOf(ended), finished) },
    { after: ' of ', text: `${count(size)} parts`, href: linkToTasks(idsOf(parts), size) },
  ];
}

export function phrasesOfWorkflow(workflow: Workflow): Phrase[] {
  const { tasks, chords } = workflow;
  const open = chords.find(({ size, finished }) => size !== null && (finished ?? 0) < size);
  const failed = tasks.filter(({ state }) => state === 'FAILURE');
  const causes = failed.filter(({ is_sent }) => is_sent);
  const blocking = tasks.filter(({ is_blocking, state }) => is_blocking && state !== 'FAILURE');
  const more = [causes.length > 0 ? causes : failed, blocking].map((named) => idsOf(named.slice(NAMED.blocking)));
  return [
    ...(open === undefined ? [] : progressPhrases(workflow, open)),
    ...more.map((ids) => ({ text: pluralize(ids.length, 'more task'), href: linkToTasks(ids) })),
  ];
}
