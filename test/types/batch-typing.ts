/** Type tests for `app.batch`, checked by tsc and never run. */
/* oxlint-disable no-unused-vars, typescript/no-unnecessary-type-parameters -- names stand here for their types alone */
import { z } from 'zod';
import { type Celeriac, type Task } from '../../src/index.ts';

/** Compiles only for two types that are the same. */
type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
const proof = <_Holds extends true>(): void => undefined;

declare const app: Celeriac;
const options = { size: 10, wait: 1 };

export async function withSchema(): Promise<void> {
  const args = z.object({ sku: z.string(), count: z.number().default(1) });
  const price = app.batch(
    'price',
    { ...options, args },
    async (_items) =>
      ({ sku, count }) =>
        count > 0 ? count : new RangeError(sku),
  );
  const result = await (await price.delay({ sku: 'a' })).get();
  proof<Same<typeof result, number>>();
  // @ts-expect-error -- of the wrong type
  await price.delay({ sku: 1 });
}

export function withoutSchema(): void {
  const count = app.batch('count', options, async (_calls: [url: string, times?: number][]) => {});
  proof<Same<typeof count, Task<[url: string, times?: number], null>>>();
  const greet = app.batch('greet', options, (_calls: [name: string][]) => async ([name]) => ({ name, message: '' }));
  proof<Same<typeof greet, Task<[name: string], { name: string; message: string }>>>();
  // @ts-expect-error -- not one result for each item
  app.batch('sum', options, (calls: [number][]) => calls.length);
  // @ts-expect-error -- a list may have any order
  app.batch('rows', options, (calls: [number][]) => calls.map(([n]) => n));
  // @ts-expect-error -- so may a promised one
  app.batch('rows', options, async (calls: [number][]) => calls.map(([n]) => n));
  // @ts-expect-error -- there is no index
  app.batch('index', options, (calls: [number][]) => (_call: [number], index: number) => calls[index]);
  // @ts-expect-error -- an item is a list of arguments
  app.batch('ids', options, (_ids: number[]) => undefined);
  // @ts-expect-error -- refused
  app.batch('bound', { ...options, bind: true }, () => undefined);
}
