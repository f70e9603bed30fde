/** Basic UI components shared by all views. */
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { Resource } from '../api.ts';
import { absolute, relative } from '../format.ts';
import { setParams } from '../route.ts';

export function Page({
  title,
  actions,
  children,
}: {
  title: string;
  actions?: ComponentChildren;
  children: ComponentChildren;
}) {
  return (
    <>
      <div class="page-head">
        <h1 tabIndex={-1}>{title}</h1>
        <div class="actions">{actions}</div>
      </div>
      {children}
    </>
  );
}

export function Card({
  title,
  aside,
  children,
}: {
  title: string;
  aside?: ComponentChildren;
  children: ComponentChildren;
}) {
  return (
    <section class="card">
      <div class="card-head">
        <h2>{title}</h2>
        <div class="actions">{aside}</div>
      </div>
      {children}
    </section>
  );
}

export const Empty = ({ children }: { children: ComponentChildren }) => <p class="empty">{children}</p>;

/**
 * Renders `children` with the fetched data. Until there is data, it renders a loading indicator or the error message.
 */
export function Loaded<T>({
  from: { data, error },
  children,
}: {
  from: Resource<T>;
  children: (data: T) => ComponentChildren;
}) {
  if (data !== undefined) return <>{children(data)}</>;
  return error === undefined ? <p class="empty loading">Loading…</p> : <Empty>{error.message}</Empty>;
}

const TONES: Readonly<Record<string, string>> = {
  success: 'good',
  completed: 'good',
  enabled: 'good',
  failure: 'bad',
  failed: 'bad',
  'dead-letter': 'bad',
  retry: 'warn',
  paused: 'warn',
  rejected: 'warn',
  started: 'busy',
  running: 'busy',
};

export const toneOf = (state: string): string => TONES[state.toLowerCase()] ?? 'quiet';

export const State = ({ of }: { of: string }) => <span class={`state ${toneOf(of)}`}>{of.toLowerCase()}</span>;

export function RelativeTime({ time }: { time: string | null }) {
  if (time === null) return <>–</>;
  return (
    <time dateTime={time} title={absolute(time)}>
      {relative(time)}
    </time>
  );
}

export interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => ComponentChildren;
  /**
   * CSS classes of the column:
   * - `number`: right-aligned.
   * - `wide`: fills the remaining width and truncates its content.
   * - `minor`: hidden on phones.
   * - `end`: contains the row's buttons.
   */
  readonly kind?: string;
}

export function Table<Row>(props: {
  label: string;
  rows: readonly Row[];
  keyOf: (row: Row) => string;
  columns: readonly Column<Row>[];
  empty: ComponentChildren;
}) {
  const { label, rows, keyOf, columns, empty } = props;
  if (rows.length === 0) return <Empty>{empty}</Empty>;
  return (
    <div class="scrolls" role="group" aria-label={label} tabIndex={0}>
      <table>
        <thead>
          <tr>
            {columns.map(({ title, kind }) => (
              <th scope="col" class={kind}>
                <span class={kind === 'end' ? 'unseen' : undefined}>{title}</span>
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={keyOf(row)}>
              {columns.map(({ cell, kind }) => (
                <td class={kind}>{cell(row)}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

/** Renders a list of labeled values. Items that are null or undefined are omitted. */
export function DetailList({ items }: { items: Readonly<Record<string, ComponentChildren>> }) {
  return (
    <dl class="facts">
      {Object.entries(items).map(([name, value]) =>
        value === null || value === undefined ? null : (
          <div>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ),
      )}
    </dl>
  );
}

export const Code = ({ children }: { children: string }) => <pre>{children}</pre>;

export function Pager({ cursor, next }: { cursor: string | undefined; next: string | null }) {
  if (cursor === undefined && next === null) return null;
  return (
    <div class="pager actions">
      {cursor !== undefined && <button onClick={() => setParams({})}>Latest</button>}
      {next !== null && <button onClick={() => setParams({ cursor: next })}>Older</button>}
    </div>
  );
}

/** Renders a drop-down filter whose value is stored in the URL. Each item of `options` is a `[value, label]` pair. */
export function SelectFilter(props: {
  name: string;
  label: string;
  value: string | undefined;
  options: readonly (readonly [string, string])[];
}) {
  const { name, label, value = '', options } = props;
  const all = options.some(([known]) => known === value) ? options : [...options, [value, value] as const];
  return (
    <label>
      {label}
      <select value={value} onChange={({ currentTarget }) => setParams({ [name]: currentTarget.value })}>
        {all.map(([each, text]) => (
          <option value={each}>{text}</option>
        ))}
      </select>
    </label>
  );
}

/**
 * Renders a text filter whose value is stored in the URL. The filter is applied on Enter or when the input loses focus.
 */
export function TextFilter({
  name,
  label,
  value = '',
  hint,
}: {
  name: string;
  label: string;
  value: string | undefined;
  hint?: string;
}) {
  const input = useRef<HTMLInputElement>(null);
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
        onChange={({ currentTarget }) => setParams({ [name]: currentTarget.value.trim() })}
      />
    </label>
  );
}
