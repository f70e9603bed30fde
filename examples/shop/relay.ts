/** The process that moves calls from the outbox to Redis. It starts first, so it also creates the tables. */
import { join } from 'node:path';
import { app, sql } from './app.ts';
import { relay } from './outbox.ts';

await sql.file(join(import.meta.dirname, 'schema.sql'));
console.log('ready');
await relay(app, sql);
