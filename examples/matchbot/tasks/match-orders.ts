/** Matches each order to an article by meaning, or by spelling while the model is unavailable. */
import { inBatches } from 'celeriac';
import { app } from '../app.ts';
import type { Found } from '../matching/matcher.ts';
import { byMeaning } from '../matching/meaning.ts';
import { bySpelling } from '../matching/spelling.ts';
import type { Table } from '../tables/table.ts';

type Order = Record<'item' | 'quantity' | 'date', string | null>;
type Article = Record<'item', string | null>;
export type Match = Order & { article: Found };

export const matchOrders = app.job(
  'app.tasks.matching.match_orders',
  async (task, [orders, articles]: [Table<Order>, Table<Article>]): Promise<Table<Match>> => {
    const names = articles.rows.map(({ item }) => item ?? '');
    const model = byMeaning(names, task.signal);
    const fallback = bySpelling(names);
    const match = async (batch: Order[]): Promise<Match[]> => {
      const texts = batch.map(({ item }) => item ?? '');
      const found = await model(texts).catch((error: unknown) => {
        task.throwIfAborted();
        task.log.warn('the model is away, so spelling decides', error);
        return fallback(texts);
      });
      return batch.map((order, index) => ({ ...order, article: found[index] as Found }));
    };
    // Checkpoints avoid paying for finished batches again after a crash or a pause.
    const { results } = await task.each('match', inBatches(orders.rows, 4), match, { collect: true, every: 1 });
    return { rows: results.flat(), leftOut: orders.leftOut };
  },
);
