/**
 * A result table or group table. In both Django and SQLAlchemy, it has an integer `id`, a unique string key and a
 * `date_done` column.
 */
import type { Database } from '../sql/database.ts';
import { errorKindOf, type Row } from '../sql/driver.ts';
import type { Query } from '../sql/session.ts';
import { list, Name, sql, type Piece, type Statement, type Value } from '../sql/statement.ts';
import { boundInEveryZone, readStoredTime, timeToStore, type ColumnZones } from './time-zones.ts';

export type Cells = Readonly<Record<string, Value | Date>>;

export interface TableLayout {
  readonly name: Name;
  readonly key: string;
  readonly zones: ColumnZones;
  /** The sequence that generates `id`, if it exists in the database. @defaultValue the column auto-increments */
  readonly sequence?: Name;
  /** Columns that are set on insert and never updated. */
  readonly setOnce?: readonly string[];
  /** Columns that keep their stored value when an update sets them to null. */
  readonly keptIfNull?: readonly string[];
  /** If true, a missing table is treated as empty, because Python creates it on first use. */
  readonly mayBeMissing?: boolean;
}

/** Maximum number of task or group ids per SQL statement. */
export const CHUNK = 500;

const ID = new Name('id');
const DATE_DONE = new Name('date_done');

export class Table {
  readonly layout: TableLayout;
  readonly #database: Database;
  readonly #key: Name;
  #shape: Shape | null = null;

  constructor(database: Database, layout: TableLayout) {
    this.layout = layout;
    this.#database = database;
    this.#key = new Name(layout.key);
  }

  /** Returns the table's columns, which depend on the version of the Python package. They are cached. */
  async shape(query: Query): Promise<Shape> {
    this.#shape ??= await this.#inspect(query);
    return this.#shape;
  }

  async #inspect(query: Query): Promise<Shape> {
    const { name, sequence } = this.layout;
    const { columns } = await query(sql`SELECT * FROM ${name} WHERE 1 = 0`);
    const { dialect } = this.#database;
    const hasSequence = sequence !== undefined && (await query(dialect.findSequence(sequence))).rows.length > 0;
    return { columns: new Set(columns), nextId: hasSequence ? dialect.nextOf(sequence) : null };
  }

  /** Returns the rows for these task or group ids (`keys`), indexed by id. Ids without a row are left out. */
  async find(query: Query, keys: readonly string[], columns: Statement): Promise<Map<string, Row>> {
    const { name, key } = this.layout;
    const found = new Map<string, Row>();
    for (let start = 0; start < keys.length; start += CHUNK) {
      const chunk = list(keys.slice(start, start + CHUNK));
      const { rows } = await query(sql`SELECT ${columns} FROM ${name} WHERE ${this.#key} IN (${chunk})`);
      for (const row of rows) found.set(String(row[key]), row);
    }
    return found;
  }

  /** Like `find`, for whole rows. Their `date_done` is in ISO 8601 with an offset, or null. */
  async read(what: string, keys: readonly string[]): Promise<Map<string, Row>> {
    const { zones, mayBeMissing } = this.layout;
    const columns = sql`*, ${this.#database.dialect.readTime(DATE_DONE)} AS time_done`;
    const ifNoTable = mayBeMissing === true ? new Map<string, Row>() : undefined;
    const rows = await this.#database.read(what, (query) => this.find(query, keys, columns), ifNoTable);
    for (const [key, row] of rows) rows.set(key, { ...row, date_done: readStoredTime(row['time_done'], zones) });
    return rows;
  }

  /**
   * Inserts rows, which must have distinct keys and the same columns. An existing row is updated if it satisfies
   * `when`. Values for columns that the table lacks are ignored.
   */
  async upsert(query: Query, rows: readonly Cells[], when: Condition): Promise<void> {
    try {
      await this.#upsert(query, await this.shape(query), rows, when);
    } catch (error) {
      // The table may have been migrated or restored, so the retry reads its columns again.
      if (errorKindOf(error) !== 'locked') this.#shape = null;
      throw error;
    }
  }

  async #upsert(query: Query, shape: Shape, rows: readonly Cells[], when: Condition): Promise<void> {
    const { name, key, setOnce = [], keptIfNull = [] } = this.layout;
    const { dialect } = this.#database;
    const columns = Object.keys(rows[0] ?? {}).filter((column) => shape.columns.has(column));
    const changed = columns.filter((column) => column !== key && column !== when.column && !setOnce.includes(column));
    const values = [...changed, when.column].map((text) => {
      const column = new Name(text);
      const given = dialect.given(column);
      return [
        column,
        keptIfNull.includes(text) ? sql`COALESCE(${given}, ${dialect.stored(name, column)})` : given,
      ] as const;
    });
    const onDuplicate = dialect.onDuplicate(
      this.#key,
      values,
      when.predicate(dialect.stored(name, new Name(when.column))),
    );
    const insert = async (chunk: readonly Cells[], idOf: ((row: Cells) => Statement | Value) | null): Promise<void> => {
      if (chunk.length === 0) return;
      const names = [...(idOf === null ? [] : [ID]), ...columns.map((column) => new Name(column))];
      const tuples = chunk.map((row) => {
        const cells = columns.map((column) => this.#pieceOf(row[column] ?? null));
        return sql`(${list(idOf === null ? cells : [idOf(row), ...cells])})`;
      });
      await query(sql`INSERT INTO ${name} (${list(names)}) VALUES ${list(tuples)} ${onDuplicate}`);
    };
    // Write existing rows and new rows in separate statements, and give the existing ones their current `id`. Otherwise
    // the database would draw a new auto-increment id for every row, even one that it then only updates, and the 32-bit
    // `id` column could overflow.
    const keyOf = (row: Cells): string => row[key] as string;
    const known = await this.find(query, rows.map(keyOf), list([ID, this.#key]));
    const { nextId } = shape;
    await insert(
      rows.filter((row) => known.has(keyOf(row))),
      (row) => known.get(keyOf(row))?.['id'] as Value,
    );
    await insert(
      rows.filter((row) => !known.has(keyOf(row))),
      nextId === null ? null : () => nextId,
    );
  }

  #pieceOf(cell: Value | Date): Piece {
    if (!(cell instanceof Date)) return cell;
    return this.#database.dialect.writeTime(timeToStore(cell.getTime(), this.layout.zones));
  }

  /** @param how - whether to wait for a locked row */
  async delete(what: string, keys: readonly string[], how: WriteMethod = 'write'): Promise<void> {
    await this.#deleteFound(what, sql`${this.#key} IN (${list(keys)})`, how);
  }

  /**
   * Deletes the rows that are older than `instant` in every zone that their time may be in. It works in small chunks,
   * so that result writes can run in between.
   */
  async deleteOlderThan(instant: number): Promise<void> {
    const isOld = this.#database.dialect.isBefore(DATE_DONE, boundInEveryZone(instant, this.layout.zones));
    while (await this.#deleteFound('old results not deleted', isOld, 'write'));
  }

  /** Deletes up to 1000 matching rows. Returns false if none matched. */
  async #deleteFound(what: string, condition: Statement, how: WriteMethod): Promise<boolean> {
    const { name } = this.layout;
    const find = sql`SELECT ${ID} FROM ${name} WHERE ${condition} LIMIT 1000`;
    const ifNoTable = this.layout.mayBeMissing === true ? [] : undefined;
    const rows = await this.#database.read(what, async (query) => (await query(find)).rows, ifNoTable);
    const ids = rows.map((row) => row['id'] as Value);
    if (ids.length === 0) return false;
    await this.#database[how](what, (query) =>
      query(sql`DELETE FROM ${name} WHERE ${ID} IN (${list(ids)}) AND ${condition}`),
    );
    return true;
  }
}

export type WriteMethod = keyof Pick<Database, 'write' | 'writeUnlessLocked'>;

export interface Shape {
  readonly columns: ReadonlySet<string>;
  /** Expression for the next `id`, or null if the database assigns it automatically. */
  readonly nextId: Statement | null;
}

/** A condition on one column of a stored row. */
export interface Condition {
  readonly column: string;
  readonly predicate: (stored: Statement) => Statement;
}
