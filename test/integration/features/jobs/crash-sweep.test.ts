/**
 * Kills a worker after each Redis command that it sends for a call, and lets another worker take over. The call must end
 * as it would without a crash, leave no message, and repeat no step whose outcome Redis has. The exceptions are in
 * test/support/crash-sweep/effects.ts. A call that is acknowledged early may fail instead (early-run.ts there).
 */
import { beforeAll, expect, test } from '@jest/globals';
import { LeaseManager } from '../../../../src/broker/leases/lease-manager.ts';
import { testPort } from '../../../support/channel.ts';
import { CrashRun, type Database } from '../../../support/crash-sweep/crash-run.ts';
import { EARLY_IN_CHAIN, EarlyRun, OTHER_EARLY, type EarlyKind } from '../../../support/crash-sweep/early-run.ts';
import { WITH_REPLACEMENT, WITHOUT_REPLACEMENT, type Kind } from '../../../support/crash-sweep/kinds.ts';
import { releasedPeers, type NewSurvivor } from '../../../support/crash-sweep/released-peers.ts';
import { sweep } from '../../../support/crash-sweep/sweep.ts';
import { useRedis } from '../../../support/fixture.ts';
import { releaseTest } from '../../../support/release-run.ts';
import { describeWithRelease } from '../../../support/released.ts';

const server = useRedis();
let databases: [Database, ...Database[]];

function openDatabase(): Database {
  const url = server.freshDb();
  return { url, redis: testPort(url) };
}

beforeAll(() => {
  databases = [openDatabase(), ...Array.from({ length: 4 }, openDatabase)];
  // A thread for each of the many workers would take most of the time. Their event loop renews the leases instead.
  LeaseManager.prototype.renewInThread = () => undefined;
});

async function survives(kind: Kind, released?: NewSurvivor): Promise<void> {
  const { points, missed, late, faults } = await sweep((database) => new CrashRun(kind, database, released), databases);
  expect(faults).toEqual([]);
  // Even the shortest job is fetched, started, stored and acknowledged.
  const reached = points.filter((point) => !missed.includes(point));
  expect(reached).toEqual(expect.arrayContaining(['fetch #1', 'job-start #1', 'progress #1', 'ack #1']));
  expect(reached.length).toBeGreaterThan(Math.max(6, points.length / 2));
  if (kind.followUps !== undefined || Object.values(WITH_REPLACEMENT).includes(kind)) expect(late).not.toEqual([]);
}

const survivesEachCrash = (_: string, kind: Kind): Promise<void> => survives(kind);

test.each(Object.entries(WITH_REPLACEMENT))('%s survives a crash after any command', survivesEachCrash);

releaseTest.each(Object.entries(WITHOUT_REPLACEMENT))('%s survives a crash after any command', survivesEachCrash);

describeWithRelease('if a worker and a manager of the previous release take over', () => {
  for (const [name, kind] of Object.entries({ ...WITH_REPLACEMENT, ...WITHOUT_REPLACEMENT }))
    (name === 'a job that is paused and resumed' ? test : releaseTest)(
      `${name} survives a crash after any command`,
      async () => survives(kind, await releasedPeers()),
    );
});

async function hasOneEnd(_: string, kind: EarlyKind): Promise<void> {
  const { points, missed, faults } = await sweep((database) => new EarlyRun(kind, database), databases);
  expect(faults).toEqual([]);
  const deletion = kind.run === 'succeeds' && kind.isPart !== true ? 'push #1' : 'end-runs #1';
  const expected = kind.run === 'hangs' ? ['take-run #1', deletion] : ['fetch #1', deletion];
  expect(points.filter((point) => !missed.includes(point))).toEqual(expect.arrayContaining(expected));
}

test.each(Object.entries(EARLY_IN_CHAIN))('%s has one end after a crash at any command', hasOneEnd);

releaseTest.each(Object.entries(OTHER_EARLY))('%s has one end after a crash at any command', hasOneEnd);
