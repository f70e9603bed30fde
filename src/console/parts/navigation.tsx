/** The tabs of the console, in groups, each with the number of problems that its view deals with. */
import type { Condition } from '../documents.ts';
import { count, pluralize } from '../format.ts';
import { link } from '../route.ts';
import { useConditions } from './conditions.tsx';

export interface Tab {
  readonly name: string;
  readonly title: string;
  /** The caption of the tab's group. A view without one has no tab. */
  readonly group?: 'Health' | 'Work' | 'System';
}

export function Navigation({ views, current }: { views: readonly Tab[]; current: string | undefined }) {
  const conditions = useConditions();
  const groups = [...new Set(views.flatMap(({ group }) => group ?? []))];
  return (
    <nav aria-label="Views">
      {groups.map((group) => (
        <div role="group" aria-label={group} data-caption={groups.length > 1 ? group : undefined}>
          {views
            .filter((view) => view.group === group)
            .map(({ name, title }) => (
              <a href={link(name)} aria-current={name === current ? 'page' : undefined}>
                {title}
                <Badge
                  problems={conditions.filter((condition) => name === '' || tabOf(condition) === name)}
                  isCounted={name !== 'dead-letters'}
                />
              </a>
            ))}
        </div>
      ))}
    </nav>
  );
}

/** @param props.problems - the worst first */
function Badge({ problems, isCounted }: { problems: readonly Condition[]; isCounted: boolean }) {
  const [worst] = problems;
  if (worst === undefined) return null;
  const label = pluralize(problems.length, 'problem');
  return (
    <span class={`badge ${worst.severity}`} role="img" aria-label={label} title={label}>
      {/* On the tab of the dead letters, a number would be read as theirs. */}
      {isCounted ? count(problems.length) : '!'}
    </span>
  );
}

/** Returns undefined for a condition that only the overview shows, such as one of Redis. */
function tabOf({ kind }: Condition): string | undefined {
  if (kind === 'failing-task') return 'errors';
  if (kind === 'dropped-task' || kind === 'hung-chord') return 'tasks';
  if (kind === 'dead-letters') return 'dead-letters';
  if (kind.endsWith('-queue')) return 'queues';
  if (kind.endsWith('-task')) return 'statistics';
  if (kind.endsWith('-schedule') || kind === 'no-beat') return 'schedules';
  return /-workers?$|^no-events$|^abandoned-tasks$/u.test(kind) ? 'workers' : undefined;
}
