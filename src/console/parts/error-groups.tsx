/** Lists failures, grouped by the type of the error and the line that raised it. */
import type { ComponentChildren } from 'preact';
import type { ErrorGroup } from '../documents.ts';
import { count } from '../format.ts';
import { link, type Route } from '../route.ts';
import { RelativeTime } from './basics.tsx';
import { Count } from './count.tsx';
import { RerunAll } from './rerun-actions.tsx';
import { Table, type Column } from './table.tsx';

/** Shows the line that raised the error, with the last two segments of its file's path. */
function Origin({ group: { origin } }: { group: ErrorGroup }) {
  if (origin === null) return <span class="quiet">origin unknown</span>;
  const { file, line, function: name } = origin;
  return (
    <code class="quiet" title={file}>
      {file.replace(/^.+(\/[^/]+\/[^/]+)$/u, '…$1')}:{line}
      {name !== null && name !== '<anonymous>' && ` in ${name}`}
    </code>
  );
}

export function ErrorGroups(props: {
  groups: readonly ErrorGroup[];
  filter: Route['params'];
  empty: ComponentChildren;
  /** If true, only the error, its count and its last time are shown. */
  isBrief?: boolean;
}) {
  const { groups, filter, empty, isBrief = false } = props;
  const filterOf = ({ id }: ErrorGroup): Route['params'] => ({ ...filter, state: 'FAILURE', group: id });
  const error: Column<ErrorGroup> = {
    title: 'Error',
    kind: 'wide',
    cell: (group) => (
      <>
        <a href={link('tasks', filterOf(group))}>
          <code class="bad">{group.exception}</code>
        </a>
        <br />
        <Origin group={group} />
      </>
    ),
  };
  const tasks: Column<ErrorGroup> = {
    title: 'Tasks',
    kind: 'number',
    cell: (group) => <Count of={group.count} href={link('tasks', filterOf(group))} />,
    sortBy: (group) => group.count,
  };
  const names: Column<ErrorGroup> = {
    title: 'Names',
    cell: (group) => (
      <>
        {group.names.map(({ name }) => (
          <span class="line">
            <a href={link('tasks', { ...filterOf(group), name })}>{name}</a>{' '}
          </span>
        ))}
        {group.name_count > group.names.length && (
          <a class="quiet" href={link('tasks', filterOf(group))}>
            and {count(group.name_count - group.names.length)} more
          </a>
        )}
      </>
    ),
  };
  const time = (title: string, field: 'first_seen' | 'last_seen'): Column<ErrorGroup> => ({
    title,
    kind: 'number',
    cell: (group) => <RelativeTime time={group[field]} />,
    sortBy: (group) => group[field],
  });
  const rerunOf = (chosen: readonly ErrorGroup[]) => {
    // `until` excludes tasks that fail after the list was loaded, which the user has not seen.
    const until = chosen.reduce((latest, { last_seen }) => (last_seen > latest ? last_seen : latest), '');
    const [name, ...others] = new Set(chosen.flatMap((group) => group.names.map((each) => each.name)));
    return (
      <RerunAll
        name={others.length === 0 ? name : undefined}
        jobs={chosen.reduce((sum, group) => sum + (group.failed_jobs ?? 0), 0)}
        total={chosen.reduce((sum, group) => sum + group.count, 0)}
        choice={{ filter: { ...filter, state: 'FAILURE', group: chosen.map(({ id }) => id).join(','), until } }}
      />
    );
  };
  const actions: Column<ErrorGroup> = { title: 'Actions', kind: 'end', cell: (group) => rerunOf([group]) };
  const lastSeen = time('Last seen', 'last_seen');
  return (
    <Table
      label="Errors"
      rows={groups}
      keyOf={({ id }) => id}
      empty={empty}
      pageSize={50}
      selection={isBrief ? undefined : { labelOf: ({ exception }) => exception, actions: rerunOf }}
      columns={
        isBrief ? [error, tasks, lastSeen] : [error, names, tasks, time('First seen', 'first_seen'), lastSeen, actions]
      }
    />
  );
}
