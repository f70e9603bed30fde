/** Filters and paging of list views. Their values are stored in the URL. */
import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef } from 'preact/hooks';
import { useApi } from '../api.ts';
import type { Api } from '../documents.ts';
import { absolute } from '../format.ts';
import { route, setParams, type Route } from '../route.ts';

/** Renders a drop-down filter. Each item of `options` is a `[value, label]` pair. */
export function SelectFilter(props: {
  name: string;
  label: string;
  value: string | undefined;
  options: readonly (readonly [string, string])[];
}) {
  const { name, label, value = '', options } = props;
  const all = options.some(([known]) => known === value) ? options : [...options, [value, labelOf(value)] as const];
  return (
    <label class={all === options ? undefined : 'roomy'}>
      {label}
      <select
        value={value}
        onChange={({ currentTarget }) =>
          setParams({ [name]: currentTarget.value, ...(name === 'since' && { until: undefined }) })
        }
      >
        {all.map(([each, text]) => (
          <option value={each}>{text}</option>
        ))}
      </select>
    </label>
  );
}

const isTime = (value: string): boolean => /^\d{4}-.*Z$/u.test(value);

/** Labels a value that is not among the options, such as the absolute time that a link has set instead of an age. */
const labelOf = (value: string): string => (isTime(value) ? `since ${absolute(value)}` : value);

/** Renders a text filter. It is applied on Enter, when a suggestion is picked, or when the input loses focus. */
export function TextFilter(props: {
  name: string;
  label: string;
  value: string | undefined;
  hint?: string;
  suggestions?: readonly string[] | undefined;
}) {
  const { name, label, value = '', hint, suggestions } = props;
  const input = useRef<HTMLInputElement>(null);
  const listId = useId();
  // Write the value to the input only when it changes in the URL, instead of passing a `value` prop. The view
  // re-renders after each poll of the API, and the prop would then overwrite what the user is typing.
  useLayoutEffect(() => {
    if (input.current !== null) input.current.value = value;
  }, [value]);
  return (
    <label class={name === 'search' ? 'grows' : undefined}>
      {label}
      <input
        ref={input}
        type="search"
        placeholder={hint}
        list={listId}
        onChange={({ currentTarget }) => setParams({ [name]: currentTarget.value.trim() })}
      />
      <Suggestions id={listId} values={suggestions} />
    </label>
  );
}

export function Suggestions({ id, values = [] }: { id: string; values: readonly string[] | undefined }) {
  return (
    <datalist id={id}>
      {values.map((value) => (
        <option value={value} />
      ))}
    </datalist>
  );
}

/** Shows a filter that was set by a link and has no input of its own, with a button that removes it. */
export function LinkedFilter({ names, children }: { names: readonly string[]; children: ComponentChildren }) {
  return (
    <p class="hint plain">
      {children}{' '}
      <button onClick={() => setParams(Object.fromEntries(names.map((name) => [name, undefined])))}>Show all</button>
    </p>
  );
}

/** The labels of the filters, where they differ from their names in the address. */
const LABELS: Readonly<Record<string, string>> = {
  task_name: 'task',
  continued: 'resumed or restarted',
  group: 'error',
};
const NO_FILTERS = ['cursor', 'counted', 'among', 'at', 'period'];

/** Names the filters of the current view, for a list that is empty. */
export function ActiveFilters() {
  const filters = Object.entries(route.use().params).flatMap(([name, value]) => {
    if (!value || NO_FILTERS.includes(name)) return [];
    const shown = isTime(value) ? absolute(value) : name === 'continued' ? (value === 'true' ? 'yes' : 'no') : value;
    return { label: LABELS[name] ?? name.replaceAll('_', ' '), shown };
  });
  if (filters.length === 0) return null;
  return (
    <span class="line">
      Filtered by{' '}
      {filters.map(({ label, shown }, at) => (
        <>
          {at > 0 && ', '}
          {label} <code>{shown}</code>
        </>
      ))}
      .
    </span>
  );
}

/** Shows the interval that a point of a chart has set. */
export function IntervalFilter({ params: { since, until } }: Pick<Route, 'params'>) {
  if (until === undefined) return null;
  const from = since !== undefined && isTime(since) ? `from ${absolute(since)} ` : '';
  return (
    <LinkedFilter names={['since', 'until']}>
      Only {from}until {isTime(until) ? absolute(until) : `${until} ago`}.
    </LinkedFilter>
  );
}

export function Pager(props: { cursor: string | undefined; next: string | null; labels?: readonly [string, string] }) {
  const { cursor, next, labels: [first, further] = ['Latest', 'Older'] } = props;
  if (cursor === undefined && next === null) return null;
  return (
    <div class="pager actions">
      {cursor !== undefined && <button onClick={() => setParams({ cursor: undefined })}>{first}</button>}
      {next !== null && <button onClick={() => setParams({ cursor: next })}>{further}</button>}
    </div>
  );
}

/** Hook that returns the known task names, queues and workers, also those that the history has not seen yet. */
export function useSuggestions(): Record<'names' | 'queues' | 'workers', string[]> {
  const recorded = useApi<Api<'Suggestions'>>('history/suggestions', 60_000).data;
  const names = useApi<Api<'TasksDocument'>>('tasks', 60_000).data?.tasks;
  const queues = useApi<Api<'QueuesDocument'>>('queues', 60_000).data?.queues.map(({ name }) => name);
  const workers = useApi<Api<'WorkersDocument'>>('workers', 60_000).data?.workers;
  const union = (first: readonly string[] = [], second: readonly string[] = []): string[] =>
    [...new Set([...first, ...second])].sort();
  return {
    names: union(recorded?.names, names),
    queues: union(recorded?.queues, queues),
    workers: union(recorded?.workers, workers),
  };
}

const PERIODS = [
  ['5m', '5 minutes'],
  ['15m', '15 minutes'],
  ['1h', '1 hour'],
  ['6h', '6 hours'],
  ['24h', '24 hours'],
  ['7d', '7 days'],
  ['30d', '30 days'],
] as const;

/** Returns the options for this period and all longer ones. */
export const periodsFrom = (shortest: (typeof PERIODS)[number][0]) =>
  PERIODS.slice(PERIODS.findIndex(([period]) => period === shortest));

/** The filters that all lists of the history have. */
export function HistoryFilters({ params: { since, name, queue, worker } }: Pick<Route, 'params'>) {
  const suggestions = useSuggestions();
  return (
    <>
      <SelectFilter name="since" label="Last" value={since} options={[['', 'any time'], ...PERIODS]} />
      <TextFilter name="name" label="Name" value={name} hint="mails.*" suggestions={suggestions.names} />
      <TextFilter name="queue" label="Queue" value={queue} suggestions={suggestions.queues} />
      <TextFilter name="worker" label="Worker" value={worker} suggestions={suggestions.workers} />
    </>
  );
}

export const optionsOf = (values: readonly string[]): (readonly [string, string])[] => [
  ['', 'any'],
  ...values.map((value) => [value, value.toLowerCase()] as const),
];
