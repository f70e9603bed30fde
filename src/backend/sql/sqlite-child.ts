/** The process that runs SQLite for sqlite-host.ts. It opens files, and answers each call. */
import { DatabaseSync } from 'node:sqlite';
import type { Value } from './statement.ts';

export interface Reply {
  readonly value?: unknown;
  /** `errcode` is SQLite's extended result code. */
  readonly error?: { readonly message: string; readonly errcode?: number | undefined };
}

// A supervisor may signal all processes of a worker, which still has results to store. This process ends with it.
for (const signal of ['SIGTERM', 'SIGINT', 'SIGQUIT', 'SIGHUP', 'SIGUSR1', 'SIGUSR2'])
  process.on(signal, () => undefined);
process.on('disconnect', () => process.exit());
process.title = 'celeriac sqlite';

const files = new Map<number, DatabaseSync>();
const calls = {
  // As in Python, the file's views and triggers may have strings in double quotes.
  open: (id: number, path: string) =>
    void files.set(id, new DatabaseSync(path, { enableDoubleQuotedStringLiterals: true })),
  exec: (id: number, text: string) => files.get(id)?.exec(text),
  query(id: number, text: string, values: readonly Value[]) {
    const statement = (files.get(id) as DatabaseSync).prepare(text);
    return { rows: statement.all(...values), columns: statement.columns().map(({ name }) => name) };
  },
  close(id: number) {
    files.get(id)?.close();
    files.delete(id);
  },
};

process.on('message', ([name, ...args]: [keyof typeof calls, ...unknown[]]) => {
  try {
    process.send?.({ value: Reflect.apply(calls[name], calls, args) } satisfies Reply);
  } catch (error) {
    const { message, errcode } = error as NonNullable<Reply['error']>;
    process.send?.({ error: { message, errcode } } satisfies Reply);
  }
});
