/** The job of the rows soak: it sums a table through a cursor, and counts the rows that each run reads. */
import { Celeriac } from 'celeriac';
import pg from 'pg';

const database = new pg.Pool({ connectionString: process.env.SOAK_DATABASE, allowExitOnIdle: true });

export const app = new Celeriac('soak');
app.task('soak.rows', { bind: true, job: true }, async (task) => {
  let rowsRead = 0;
  async function* read(after) {
    for (let last = after; ;) {
      const { rows } = await database.query('SELECT * FROM items WHERE id > $1 ORDER BY id LIMIT 1000', [last]);
      if (rows.length === 0) return;
      rowsRead += rows.length;
      yield* rows;
      last = rows.at(-1).id;
    }
  }
  const source = { start: 0, read, cursorOf: (row) => row.id };
  const { state } = await task.processWithCursor(source, (row, _, totals) => (totals.sum += row.id), {
    state: { sum: 0 },
  });
  return { sum: state.sum, rowsRead };
});
