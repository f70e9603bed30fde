/** The table of all list views, with sorting, selection, and rows that stay in place while they are in use. */
import type { ComponentChildren } from 'preact';
import { useContext, useState } from 'preact/hooks';
import { count } from '../format.ts';
import { useSteady } from '../steady.ts';
import { Caller, OnSuccess } from './action.tsx';
import { Empty } from './basics.tsx';

export interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => ComponentChildren;
  /**
   * CSS class of the column:
   * - `name`: identifies the row.
   * - `number`: right-aligned.
   * - `wide`: fills the remaining width.
   * - `end`: contains the row's buttons.
   */
  readonly kind?: 'name' | 'number' | 'wide' | 'end';
  /** Makes the column sortable. Rows without a value come last in both directions. */
  readonly sortBy?: (row: Row) => number | string | null;
}

/** Returns the column for a table that has only the first rows of a list, where sorting would mislead. */
export const unsorted = <Row,>({ sortBy: _, ...column }: Column<Row>): Column<Row> => column;

interface Selection<Row> {
  /** Names the row for screen readers. */
  readonly labelOf: (row: Row) => string;
  /** The buttons that act on the selected rows. */
  readonly actions: (rows: readonly Row[]) => ComponentChildren;
  /** If true, the `user` role can select rows too. Otherwise only admins can. */
  readonly isForUsers?: boolean;
}

interface TableProps<Row> {
  readonly label: string;
  readonly rows: readonly Row[];
  readonly keyOf: (row: Row) => string;
  readonly columns: readonly Column<Row>[];
  readonly empty: ComponentChildren;
  readonly selection?: Selection<Row> | undefined;
  /** Title of the column that sorts the rows until the user picks another. */
  readonly sortedBy?: string;
  /** For rows that the server sorts. It makes all columns sortable. */
  readonly sorting?: { readonly current: Sort; readonly change: (sort: Sort) => void };
  /** Maximum number of rows shown after sorting, until the user asks for more. */
  readonly pageSize?: number;
}

interface Sort {
  readonly title: string;
  readonly isDescending: boolean;
}

export function Table<Row>(props: TableProps<Row>) {
  const { label, keyOf, columns, empty, sorting, pageSize = Infinity } = props;
  const { role } = useContext(Caller);
  const selection = role === 'admin' || (role === 'user' && props.selection?.isForUsers) ? props.selection : undefined;
  const [sort, setSort] = useState(columns.filter(({ title }) => title === props.sortedBy).map(firstSortOf)[0] ?? null);
  const [pages, setPages] = useState(1);
  const [selectedKeys, select] = useState<ReadonlySet<string>>(new Set());

  const current = new Map(props.rows.map((row) => [keyOf(row), row]));
  // The held rows decide the order, but each shows its latest data. A row that has left the list stays, marked as gone.
  const all = sorted(useSteady(props.rows, selectedKeys.size > 0), columns, sort);
  const rows = all.slice(0, pages * pageSize).map((row) => current.get(keyOf(row)) ?? row);
  if (rows.length === 0) return <Empty>{empty}</Empty>;

  const selected = rows.filter((row) => selectedKeys.has(keyOf(row)));
  const toggle = (row: Row): void =>
    select(new Set((selected.includes(row) ? selected.filter((each) => each !== row) : [...selected, row]).map(keyOf)));
  const changeSort = (next: Sort): void => {
    setSort(next);
    // A selected row could move to a page that is not shown, and would then hold the list still for no visible reason.
    if (all.length > rows.length) select(new Set());
  };
  const isAllSelected = selected.length === rows.length;
  return (
    <>
      <div class="scrolls" role="group" aria-label={label} tabIndex={0}>
        <table class="list">
          <thead>
            <tr>
              {selection && (
                <th scope="col" class="select">
                  <label>
                    <input
                      type="checkbox"
                      checked={isAllSelected}
                      indeterminate={selected.length > 0 && !isAllSelected}
                      onChange={() => select(new Set(isAllSelected ? [] : rows.map(keyOf)))}
                    />
                    <span>Select all</span>
                  </label>
                </th>
              )}
              {columns.map((column) => (
                <Heading
                  column={column}
                  sort={sorting?.current ?? sort}
                  onSort={sorting?.change ?? (column.sortBy && changeSort)}
                />
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.map((row) => (
              <tr key={keyOf(row)} class={current.has(keyOf(row)) ? undefined : 'gone'}>
                {selection && (
                  <td class="select">
                    <label>
                      <input type="checkbox" checked={selected.includes(row)} onChange={() => toggle(row)} />
                      <span>Select {selection.labelOf(row)}</span>
                    </label>
                  </td>
                )}
                {columns.map(({ title, cell, kind }) => (
                  <td class={kind} data-title={title} onPointerEnter={revealIfTruncated}>
                    {cell(row)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {all.length > rows.length && (
        <div class="pager actions">
          <span class="quiet">
            {count(rows.length)} of {count(all.length)}
          </span>
          <button onClick={() => setPages(pages + 1)}>Show more</button>
        </div>
      )}
      {selection && selected.length > 0 && (
        <div class="bulk actions" role="group" aria-label={`Selection in ${label}`}>
          <strong>{count(selected.length)} selected</strong>
          <OnSuccess.Provider value={() => select(new Set())}>{selection.actions(selected)}</OnSuccess.Provider>
          <button onClick={() => select(new Set())}>Clear selection</button>
        </div>
      )}
    </>
  );
}

function Heading<Row>(props: { column: Column<Row>; sort: Sort | null; onSort: ((sort: Sort) => void) | undefined }) {
  const { column, sort, onSort } = props;
  const { title, kind } = column;
  if (onSort === undefined)
    return (
      <th scope="col" class={kind}>
        <span class={kind === 'end' ? 'unseen' : undefined}>{title}</span>
      </th>
    );
  const own = sort?.title === title ? sort : null;
  return (
    <th
      scope="col"
      class={`${kind ?? ''} sortable`}
      aria-sort={own === null ? undefined : own.isDescending ? 'descending' : 'ascending'}
    >
      <button onClick={() => onSort(own === null ? firstSortOf(column) : { title, isDescending: !own.isDescending })}>
        {title}
      </button>
    </th>
  );
}

/** Numbers sort the largest first, and text alphabetically. */
function firstSortOf<Row>(column: Column<Row>): Sort {
  return { title: column.title, isDescending: column.kind === 'number' };
}

function sorted<Row>(rows: readonly Row[], columns: readonly Column<Row>[], sort: Sort | null): readonly Row[] {
  const valueOf = columns.find(({ title }) => title === sort?.title)?.sortBy;
  if (valueOf === undefined) return rows;
  return rows.toSorted((first, second) => {
    const [a, b] = [valueOf(first), valueOf(second)];
    if (a === null || b === null) return Number(a === null) - Number(b === null);
    return (Number(a > b) - Number(a < b)) * (sort?.isDescending ? -1 : 1);
  });
}

/** Gives a cell that ends in an ellipsis its full text as a tooltip. */
function revealIfTruncated({ currentTarget: cell }: { currentTarget: HTMLElement }): void {
  cell.title = cell.scrollWidth > cell.clientWidth ? cell.innerText : '';
}
