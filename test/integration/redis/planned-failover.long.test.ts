/** Follows the recipe for a planned failover in docs/run/outages.md, with three Sentinels, two replicas and a busy worker. */
import { expect, test } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, chain, chord } from '../../../src/index.ts';
import { autoClose, onCleanup, tempFolder } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { ask, startSentinel, startServer, type TestServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const HOST = '127.0.0.1';

/** Sends a command on a new connection, as redis-cli does. Sentinel closes the connections of a server that it promotes. */
const cli = async ({ port }: TestServer, command: string): Promise<string> =>
  (await ask(port, HOST, [command.split(' ')])).join('');

const untilReply = (server: TestServer, command: string, pattern: RegExp): Promise<void> =>
  until(`${command} to match ${pattern}`, async () => pattern.test(await cli(server, command)));

const DOWN_AFTER_MS = 5000;

/** The recipe's commands that disconnect clients, as the page prints them. */
const DISCONNECTS =
  readFileSync(new URL('../../../docs/run/outages.md', import.meta.url), 'utf8').match(
    /(?<=^redis-cli -h OLD_HOST )CLIENT KILL .*/gm,
  ) ?? [];

/** Returns a field of a Sentinel's reply to `SENTINEL MASTER`. */
const fieldOf = async (sentinel: TestServer, name: string): Promise<number> =>
  Number(new RegExp(`\\n${name}\\s+\\S+\\s+(\\d+)`).exec(await cli(sentinel, 'SENTINEL MASTER main'))?.[1]);

/** Returns the number of replicas that a master lists with its own offset. */
async function replicasInSync(master: TestServer): Promise<number> {
  const info = await cli(master, 'INFO replication');
  return info.split(`,offset=${/master_repl_offset:(\d+)/.exec(info)?.[1]},`).length - 1;
}

async function untilDiscovered(sentinel: TestServer, replicas: number): Promise<void> {
  await untilReply(sentinel, 'SENTINEL MASTER main', /num-other-sentinels\s+\$1\s+2/);
  const linked = new RegExp(`(?:master-link-status\\s+\\$2\\s+ok[^]*){${replicas}}`);
  await untilReply(sentinel, 'SENTINEL REPLICAS main', linked);
}

/** Starts the servers. The Sentinels also know of a third replica, which has been retired. */
async function startServers() {
  const noDelay = ['--repl-diskless-sync-delay', '0'];
  const masterConfig = join(tempFolder(), 'redis.conf');
  writeFileSync(masterConfig, '');
  const master = await startServer(noDelay, { first: [masterConfig] });
  const following = [...noDelay, '--replicaof', HOST, String(master.port)];
  // Sentinel promotes the replica with the lower number.
  const replica = await startServer([...following, '--replica-priority', '1']);
  const retired = await startServer(following);
  for (const each of [replica, retired, await startServer(following)])
    await untilReply(each, 'INFO replication', /master_link_status:up/);
  const settings = [
    `sentinel monitor main ${HOST} ${master.port} 2`,
    `sentinel down-after-milliseconds main ${DOWN_AFTER_MS}`,
  ];
  const sentinels = await Promise.all([startSentinel(settings), startSentinel(settings), startSentinel(settings)]);
  for (const sentinel of sentinels) await untilDiscovered(sentinel, 3);
  await retired.stop();
  await untilReply(master, 'INFO replication', /connected_slaves:2/);
  return { master, masterConfig, replica, sentinels };
}

/** Sends one call of each kind. Its result lists the `names` of its parts, and its part `b` waits for the file `gate`. */
function sendEachKind(app: Celeriac, prefix: string, gate = '') {
  const early = (...args: unknown[]) => app.signature('early', { args });
  const late = (...args: unknown[]) => app.signature('late', { args });
  return Promise.all(
    (['early', 'late', 'chain', 'chord', 'job'] as const).map(async (kind) => {
      const [a, b, c] = ['a', 'b', 'c'].map((part) => `${prefix} ${kind} ${part}`) as [string, string, string];
      const { names, call } = {
        early: { names: [b], call: early([], b, gate) },
        late: { names: [b], call: late([], b, gate) },
        chain: { names: [a, b, c], call: chain(early([], a), late(b, gate), early(c)) },
        chord: { names: [a, b, c], call: chord([early([], a), late([], b, gate)], early(c)) },
        job: { names: [a, b, c], call: app.signature('job', { args: [[a, b, c], gate] }) },
      }[kind];
      return { names, id: (await call.applyAsync()).id };
    }),
  );
}

test('each call runs once and gets its result if the old master pauses writes until it is a replica', async () => {
  const { master, masterConfig, replica, sentinels } = await startServers();
  for (const sentinel of sentinels) {
    expect(await fieldOf(sentinel, 'num-slaves')).toBe(3);
    await cli(sentinel, 'SENTINEL RESET main');
    await untilDiscovered(sentinel, 2);
    expect(await fieldOf(sentinel, 'num-slaves')).toBe(2);
  }

  const folder = tempFolder();
  const file = (name: string): string => join(folder, name);
  const touch = (name: string): void => writeFileSync(file(name), '');
  const runs = (): string[] => readFileSync(file('runs'), 'utf8').split('\n').slice(0, -1);
  touch('runs');

  const url = sentinels.map(({ port }) => `sentinel://${HOST}:${port}/0`).join(';');
  const options = { master_name: 'main' };
  const settings = { broker_transport_options: options, result_backend_transport_options: options };
  const app = join(import.meta.dirname, '../../fixtures/apps/failover.mjs');
  const worker = await startWorker({ broker: url }, { app, settings, args: ['-c', '20'], env: { RUNS: file('runs') } });
  const openClient = () => autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url, ...settings }));
  const client = openClient();
  const resultsOf = (sent: readonly { id: string }[], reader = client) =>
    Promise.all(sent.map(({ id }) => reader.asyncResult(id).get({ timeout: 60 })));

  const calls = [
    ...(await sendEachKind(client, 'ends in the pause', file('promoted'))),
    ...(await sendEachKind(client, 'ends afterwards', file('unpaused'))),
  ];
  await until('these calls to run', () => runs().filter((name) => name.endsWith(' b')).length === calls.length);

  // This client only reads, so no refused write tells it of the failover.
  const idleClient = openClient();
  expect(await idleClient.asyncResult('unknown').state()).toBe('PENDING');

  const load = { rounds: 0, lastRound: Infinity };
  onCleanup(() => void (load.lastRound = 0));
  const keepSending = async (): Promise<void> => {
    while (load.rounds < load.lastRound) {
      const sent = await sendEachKind(client, `round ${(load.rounds += 1)}`);
      calls.push(...sent);
      expect(await resultsOf(sent)).toEqual(sent.map(({ names }) => names));
    }
  };
  const setDownAfter = (ms: number) =>
    Promise.all(sentinels.map((sentinel) => cli(sentinel, `SENTINEL SET main down-after-milliseconds ${ms}`)));
  const pause = async (): Promise<void> => {
    await setDownAfter(120_000);
    await cli(master, 'CLIENT PAUSE 60000 WRITE');
  };
  const unpause = async (): Promise<void> => {
    await cli(master, 'CLIENT UNPAUSE');
    await setDownAfter(DOWN_AFTER_MS);
  };
  const failOver = async (): Promise<void> => {
    const replicas = await fieldOf(sentinels[0], 'num-slaves');
    // The first attempt is given up, because the replica that Sentinel prefers has lost its link.
    await cli(replica, 'CONFIG SET masterauth wrong');
    await cli(replica, 'CLIENT KILL TYPE master');
    await until('the load', () => load.rounds >= 16);
    await pause();
    await untilReply(master, 'INFO replication', new RegExp(`connected_slaves:${replicas - 1}`));
    await unpause();
    await ask(replica.port, HOST, [['CONFIG', 'SET', 'masterauth', '']]);
    await untilReply(replica, 'INFO replication', /master_link_status:up/);

    await pause();
    await until('all replicas to catch up', async () => (await replicasInSync(master)) === replicas);
    // An operator is slow. With its usual setting, Sentinel would fail over by itself now.
    await until(
      'an overdue ping',
      async () => (await fieldOf(sentinels[2], 'last-ping-sent')) > DOWN_AFTER_MS + 1000,
      40_000,
    );
    expect(await cli(sentinels[2], 'SENTINEL MASTER main')).toMatch(/\nflags\s+\S+\s+master\r/);
    await cli(sentinels[2], 'SENTINEL FAILOVER main');
    // A Sentinel can hear of the new master two seconds late, which outlasts a sender's retries. And on the one that
    // leads the failover, GET-MASTER-ADDR-BY-NAME changes before the address that clients get.
    for (const sentinel of sentinels) {
      await until('the new master', async () => (await fieldOf(sentinel, 'port')) === replica.port);
    }
    touch('promoted');
    const demote = async (): Promise<void> => {
      // The old master cannot resync for now, so a subscriber or reader that stayed on it would miss results.
      await cli(master, 'CONFIG SET masterauth wrong');
      await cli(master, `REPLICAOF ${HOST} ${replica.port}`);
      await cli(master, 'CONFIG REWRITE');
      for (const command of DISCONNECTS) await cli(master, command);
      await unpause();
    };
    const [sent] = await Promise.all([sendEachKind(client, 'sent in the pause'), demote()]);
    calls.push(...sent);
    touch('unpaused');
    load.lastRound = load.rounds + 16;
  };
  await Promise.all([failOver(), ...Array.from({ length: 8 }, keepSending)]);

  // A new client sees only the results that the new master has.
  expect(await resultsOf(calls, openClient())).toEqual(calls.map(({ names }) => names));
  const states = await Promise.all(calls.map(({ id }) => idleClient.asyncResult(id).state()));
  expect(new Set(states)).toEqual(new Set(['SUCCESS']));
  expect(await worker.stop()).toBe(0);
  expect(runs().toSorted()).toEqual(calls.flatMap(({ names }) => names).toSorted());
  // No message is left that another worker would run again.
  expect(await cli(replica, 'EXISTS celery unacked')).toBe(':0\r\n');
  expect(await cli(replica, 'KEYS celeriac:inbox:*')).toBe('*0\r\n');
  expect(await cli(replica, 'INFO replication')).toContain('role:master');

  await master.kill();
  const restarted = await startServer([], { port: master.port, first: [masterConfig] });
  expect(await cli(restarted, 'INFO replication')).toContain('role:slave');
});
