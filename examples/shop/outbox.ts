/** Sends a task if, and only if, a transaction commits. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { AnySignature, Celeriac, SignatureLike } from 'celeriac';
import type { Sql, TransactionSql } from 'postgres';

/** Stores a call in the caller's transaction, and returns the id of its result. */
export async function sendOnCommit(tx: TransactionSql, call: AnySignature): Promise<string> {
  const { id } = call.freeze(); // fixes the task ids, so that a repeated send has the same ones
  await tx`INSERT INTO outbox (call) VALUES (${JSON.stringify(call)})`;
  return id;
}

/** Sends the committed calls, forever. Several relays can run at once, and each may be killed at any time. */
export async function relay(app: Celeriac, sql: Sql): Promise<never> {
  for (;;) {
    try {
      if ((await sql.begin((tx) => sendDue(app, tx))) === 0) await sleep(200);
    } catch (error) {
      app.logger.error(`Cannot read or update the outbox: ${String(error)}`);
      await sleep(5000);
    }
  }
}

async function sendDue(app: Celeriac, tx: TransactionSql): Promise<number> {
  const rows = await tx<{ id: string; call: string }[]>`
    SELECT id, call FROM outbox WHERE send_at <= now() ORDER BY id LIMIT 100 FOR UPDATE SKIP LOCKED`;
  await Promise.all(
    rows.map(async ({ id, call }) => {
      try {
        await app.signature(JSON.parse(call) as SignatureLike).applyAsync();
      } catch (error) {
        // Try it later, so that a call that cannot be sent holds up no other.
        return tx`UPDATE outbox SET send_at = now() + interval '10 s', error = ${String(error)} WHERE id = ${id}`;
      }
      return tx`DELETE FROM outbox WHERE id = ${id}`;
    }),
  );
  return rows.length;
}
