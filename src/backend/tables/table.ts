/**
 * A result table or group table. In both Django and SQLAlchemy, it has an integer `id`, a unique string key and a
 * `date_done` column.
 */
import type { Database, Query } from '../sql/database.ts';
import type { Row } from '../sql/driver.ts';
import { list, Name, sql, type Statement, type Value } from '../sql/statement.ts';

export type Cells = Readonly<Record<string, Value>>;

export interface TableLayout {
  readonly name: Name;
  readonly key: string;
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

export class Table {
  readonly layout: TableLayout;
  readonly #database: Database;
  readonly #key: Name;
  #shape: Promise<Shape> | null = null;

  constructor(database: Database, layout: TableLayout) {
    this.layout = layout;
    this.#database = database;
    this.#key = new Name(layout.key);
  }

  /** Returns the table's columns, which depend on the version of the Python package. They are read once and cached. */
  shape(): Promise<Shape> {
    this.#shape ??= this.#database
      .read(`table ${this.layout.name.path.join('.')} not read`, (query) => this.#inspect(query))
      .catch((error: unknown) => {
        this.#shape = null;
        throw error;
      });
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
  async find(query: Query, keys: readonly string[], columns = sql`*`): Promise<Map<string, Row>> {
    const { name, key } = this.layout;
    const found = new Map<string, Row>();
    for (let start = 0; start < keys.length; start += CHUNK) {
      const batch = list(keys.slice(start, start + CHUNK));
      const { rows } = await query(sql`SELECT ${columns} FROM ${name} WHERE ${this.#key} IN (${batch})`);
      for (const row of rows) found.set(String(row[key]), row);
    }
    return found;
  }

  read(what: string, keys: readonly string[]): Promise<Map<string, Row>> {
    const ifNoTable = this.layout.mayBeMissing === true ? new Map<string, Row>() : undefined;
    return this.#database.read(what, (query) => this.find(query, keys), ifNoTable);
  }

  /**
   * Inserts rows, which must have distinct keys and the same columns. An existing row is updated if it satisfies
   * `when`. Values for columns that the table lacks are ignored.
   */
  async upsert(query: Query, shape: Shape, rows: readonly Cells[], when: Condition): Promise<void> {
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
    const insert = async (batch: readonly Cells[], idOf: ((row: Cells) => Statement | Value) | null): Promise<void> => {
      if (batch.length === 0) return;
      const names = [...(idOf === null ? [] : [ID]), ...columns.map((column) => new Name(column))];
      const tuples = batch.map((row) => {
        const cells = columns.map((column) => row[column] ?? null);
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

  async delete(what: string, keys: readonly string[]): Promise<void> {
    await this.#deleteFound(what, sql`${this.#key} IN (${list(keys)})`);
  }

  /** Deletes old rows in small batches, so that result writes can run in between. */
  async deleteOlderThan(time: Date): Promise<void> {
    while (await this.#deleteFound('old results not deleted', sql`${new Name('date_done')} < ${time}`));
  }

  /** Deletes up to 1000 matching rows. Returns false if none matched. */
  async #deleteFound(what: string, condition: Statement): Promise<boolean> {
    const { name } = this.layout;
    const find = sql`SELECT ${ID} FROM ${name} WHERE ${condition} LIMIT 1000`;
    const ifNoTable = this.layout.mayBeMissing === true ? [] : undefined;
    const rows = await this.#database.read(what, async (query) => (await query(find)).rows, ifNoTable);
    const ids = rows.map((row) => row['id'] as Value);
    if (ids.length === 0) return false;
    await this.#database.write(what, (query) =>
      query(sql`DELETE FROM ${name} WHERE ${ID} IN (${list(ids)}) AND ${condition}`),
    );
    return true;
  }
}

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
