/** A TCP relay on loopback that makes Redis seem far away. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';

/**
 * Starts a relay to `target` that adds `milliseconds` to each round trip, half in each direction.
 * @param {{ host: string, port: number }} target
 */
export async function startRelay({ host, port }, milliseconds) {
  const sockets = new Set();
  const forward = (from, to) => {
    sockets.add(from);
    // Timers of the same length fire in the order in which they were set.
    from.on('data', (data) => setTimeout(() => to.writable && to.write(data), milliseconds / 2));
    from.on('error', () => undefined);
    from.on('close', () => {
      sockets.delete(from);
      setTimeout(() => to.end(), milliseconds / 2);
    });
  };
  const server = createServer({ noDelay: true }, (client) => {
    const redis = connect({ host, port, noDelay: true });
    forward(client, redis);
    forward(redis, client);
  });
  await once(server.listen(0, host), 'listening');
  return {
    port: server.address().port,
    stop() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}
