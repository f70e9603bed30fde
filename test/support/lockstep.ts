/**
 * A relay in front of Redis that counts the round trips of a worker in this process, whatever the machine's load. In each
 * round it forwards all commands that were sent, delivers their replies together, and lets the worker react to them.
 * Connections that block or subscribe are not delayed.
 */
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { onCleanup } from './cleanup.ts';
import { frameEnd, wordsOf } from './proxy.ts';

/** Enough turns of the event loop for the worker to send everything that follows from a reply. */
const TURNS = 20;
/** A round takes at least this long, so that the worker's shortest timers fire between any two. */
const ROUND_MS = 15;

interface Link {
  readonly client: Socket;
  readonly redis: Socket;
  commands: Buffer[];
  replies: Buffer[];
  isDirect: boolean;
}

export interface Lockstep {
  readonly url: string;
  /** The commands of each round so far. */
  readonly rounds: readonly (readonly (readonly string[])[])[];
}

export async function startLockstep(redisUrl: string): Promise<Lockstep> {
  const url = new URL(redisUrl);
  const target = { host: url.hostname, port: Number(url.port), noDelay: true };
  const links = new Set<Link>();
  const server = createServer({ noDelay: true }, (client) => {
    const link: Link = { client, redis: connect(target), commands: [], replies: [], isDirect: false };
    links.add(link);
    onFrames(client, (frame) => (link.isDirect ? link.redis.write(frame) : link.commands.push(frame)));
    onFrames(link.redis, (frame) => (link.isDirect ? client.write(frame) : link.replies.push(frame)));
    for (const socket of [client, link.redis]) {
      socket.on('error', () => undefined);
      socket.on('close', () => links.delete(link) && [client, link.redis].map((each) => each.destroy()));
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const rounds: string[][][] = [];
  const playing = (async () => {
    while (server.listening) await playRound(links, rounds);
  })();
  onCleanup(async () => {
    server.close();
    for (const { client } of links) client.destroy();
    await playing;
  });
  url.port = String((server.address() as AddressInfo).port);
  return { url: url.href, rounds };
}

async function playRound(links: ReadonlySet<Link>, rounds: string[][][]): Promise<void> {
  for (let turn = 0; turn < TURNS; turn += 1) await nextTurn();
  const sent = [...links].flatMap((link) => {
    const frames = link.commands.splice(0);
    const commands = frames.map((frame) => wordsOf(frame));
    link.isDirect ||= commands.some(([name = '']) => /^(?:BLMOVE|P?SUBSCRIBE)$/iu.test(name));
    link.redis.write(Buffer.concat(frames));
    return link.isDirect || commands.length === 0 ? [] : [{ link, commands }];
  });
  if (sent.length > 0) rounds.push(sent.flatMap(({ commands }) => commands));
  do await sleep(ROUND_MS);
  while (sent.some(({ link, commands }) => links.has(link) && link.replies.length < commands.length));
  for (const { link } of sent) link.client.write(Buffer.concat(link.replies.splice(0)));
}

function onFrames(socket: Socket, listener: (frame: Buffer) => unknown): void {
  let rest = Buffer.alloc(0);
  socket.on('data', (chunk: Buffer) => {
    rest = Buffer.concat([rest, chunk]);
    for (let end; (end = frameEnd(rest, 0)) !== -1; rest = rest.subarray(end)) listener(rest.subarray(0, end));
  });
}
