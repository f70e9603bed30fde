/** Links each number in the sentences about a task, a workflow or a worker to the list of what it counts. */
import type { Api, Whereabouts } from '../documents.ts';
import { link } from '../route.ts';
import { counting, linkToTasks } from './count.tsx';
import type { Phrase } from './sentence.tsx';

interface Subject {
  readonly why?: Whereabouts;
  readonly workflow?: Api<'WorkflowDocument'> | undefined;
}

/** Returns the address of the first tasks of a list of waiting tasks, which are those ahead of the next one. */
export const linkToAhead = (ahead: number, filter: Record<string, string | undefined>): string =>
  counting(link('waiting', { ...filter, first: String(ahead) }), ahead);

export function linksOf(counts: Whereabouts['counts'] | undefined, subject: Subject = {}): Phrase[] {
  return (counts ?? []).flatMap((each) => {
    const href = addressOf(each, subject);
    return href === undefined ? [] : { ...each, href };
  });
}

function addressOf({ kind, count, of }: Whereabouts['counts'][number], { why, workflow }: Subject): string | undefined {
  const limit = why?.waits_for?.kind === 'limit' ? why.waits_for : undefined;
  switch (kind) {
    case 'tasks':
      return linkToTasks(of, count);
    case 'searched':
    case 'searched-dead-letters':
      return link(kind === 'searched' ? 'waiting' : 'dead-letters', { queue: of[0] });
    case 'running':
    case 'reserved':
      return limit && counting(link('permits', limit.name, { key: limit.key ?? undefined, state: kind }), count);
    case 'ahead': {
      if (why?.queue == null) return undefined;
      const { queue, place } = why;
      if (place === 'queued') return linkToAhead(count, { queue, state: 'queued' });
      // Only the wait list of a known limit has the order in which its tasks will start.
      if (limit?.reason !== 'permit') return link('waiting', { queue, state: 'limited' });
      return linkToAhead(count, { queue, limit_name: limit.name, limit_key: limit.key ?? '*' });
    }
    case 'parts':
    case 'finished-parts': {
      const ids = workflow?.tasks.flatMap(({ id, group_id, state, is_sent, is_blocking }) => {
        const hasEnded = is_sent && (!is_blocking || state === 'FAILURE' || state === 'REVOKED');
        return group_id === of[0] && (kind === 'parts' || hasEnded) ? id : [];
      });
      return ids && linkToTasks(ids, count);
    }
  }
}
