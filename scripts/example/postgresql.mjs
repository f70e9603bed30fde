/*
 * Runs a temporary PostgreSQL as a process of an example, and deletes its data when it is stopped.
 */
import { startDatabase } from '../bootstrap/databases.mjs';
import { openLifetime } from '../bootstrap/lifetime.mjs';
import { log } from '../bootstrap/log.mjs';
import { freePort } from '../bootstrap/redis/redis-process.mjs';

const lifetime = openLifetime();
const server = await startDatabase('postgresql', { port: await freePort(), log });
lifetime.defer(server.stop);
process.stdout.write(`ready at ${await server.create('example')}\n`);
