/**
 * A stand-in for a parcel carrier's API. It books each order once, and answers every tenth request with 429. Now and
 * then it is unavailable, or does not know an order's address.
 */
import { randomInt } from 'node:crypto';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

const parcels = new Map<string, string>();
let requests = 0;

const server = createServer(({ url = '' }, response) => {
  requests += 1;
  if (requests % 10 === 0) {
    response.writeHead(429, { 'Retry-After': '1' }).end();
    return;
  }
  if (requests % 47 === 0) {
    response.writeHead(503).end();
    return;
  }
  if (Number(url.split('/').at(-1)) % 71 === 0) {
    response.writeHead(422).end();
    return;
  }
  if (!parcels.has(url)) parcels.set(url, `CP${randomInt(1e8, 1e9)}NL`);
  setTimeout(() => response.end(parcels.get(url)), randomInt(40, 240));
});
server.listen(0, '127.0.0.1', () => console.log(`ready at http://127.0.0.1:${(server.address() as AddressInfo).port}`));
