/*
 * The child process of redis-stand-in.mjs. Usage: node stand-in-server.mjs PORT
 */
import { subscribe } from 'node:diagnostics_channel';
import { createRedisMock } from 'js-redis-server';

// js-redis-server leaves Nagle's algorithm on, which delays a reply of several writes by 40 ms.
subscribe('net.server.socket', (message) => {
  /** @type {{ socket: import('node:net').Socket }} */ (message).socket.setNoDelay(true);
});

await createRedisMock({ port: Number(process.argv[2]) });
