/**
 * Runs all checks of `celeriac doctor`. The checks run in dependency order, so a check is skipped if its prerequisite
 * fails.
 */
import { keyprefixIn, ResultKeys } from '../../backend/redis/keys.ts';
import { resultTarget } from '../../backend/open.ts';
import { redbeatSettings } from '../../beat/redbeat/settings.ts';
import { explainError } from '../../broker/base/error-hints.ts';
import { brokerSettings, type BrokerSettings } from '../../broker/base/settings.ts';
import type { Celeriac } from '../../app/app.ts';
import type { NodeReply } from '../../client/control/mailbox.ts';
import { sharedNames } from '../../client/control/merge-replies.ts';
import type { ByNode, WorkerStats } from '../../client/control/replies.ts';
import { BrokerConnectionError, ConfigError, RedisReplyError } from '../../errors.ts';
import { openRedis } from '../../redis/connection/connection.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { openSubscriber } from '../../redis/connection/subscriber.ts';
import type { RedisTarget } from '../../redis/address/url.ts';
import { settingsWarnings } from '../../worker/settings-warnings.ts';
import { readBroker, readResultServer } from '../../operations/health/reading/server.ts';
import type { ServerSymptoms } from '../../operations/health/symptoms.ts';
import { conditionFindings } from './conditions.ts';
import { nameOf, hashSlotFor } from '../../redis/dialing/cluster.ts';
import { missingCommandFindings, patternFindings, undeclaredKeyFindings } from './capabilities.ts';
import { deadLetterFindings } from './dead-letters.ts';
import { loses, type Finding, delays, surprises } from './finding.ts';
import { machineFacts, machineFindings } from './machine.ts';
import { withCommand } from '../../util/values/command-advice.ts';
import { otherBackendFindings } from './other-backend.ts';
import {
  mayUseRedBeat,
  redbeatPermissionFindings,
  subscribeFindings,
  resultPermissionFindings,
  permissionFindings,
} from './permissions.ts';
import { serverFacts, serverFindings } from './server.ts';
import { compressionFindings, settingsFindings } from './settings.ts';
import { unackedFacts, unackedFindings } from './unacked.ts';
import { visibilityFindings, visibilityTimeouts } from './visibility.ts';
import { annotated } from '../../tasks/annotations.ts';
import { isBuiltinTask } from '../../protocol/builtin-tasks.ts';

/** Connection options that fail fast if a server does not respond. */
const CONNECTION = { connectTimeoutMs: 3000, retryOnConnect: false, busyLimitMs: 3000 } as const;

/** Collects what the setup checks have reached, so that the conditions need no server that is unusable. */
interface Reached {
  readonly servers: ServerSymptoms[];
  canAsk: boolean;
}

/**
 * Runs all checks and returns the findings.
 *
 * @param replyTimeoutSeconds - how long to wait for replies from workers
 */
export async function examine(app: Celeriac, replyTimeoutSeconds: number): Promise<Finding[]> {
  const reached: Reached = { servers: [], canAsk: false };
  const setup = await examineSetup(app, replyTimeoutSeconds, reached);
  return [...(await conditionFindings(app, reached, replyTimeoutSeconds)), ...setup];
}

/** Like `examine`, but without the conditions, which a manager derives from more symptoms. */
export async function examineSetup(app: Celeriac, replyTimeoutSeconds: number, reached?: Reached): Promise<Finding[]> {
  const { config } = app;
  const settings = brokerSettings(config, 'write');
  const { target, visibilityTimeoutSeconds } = settings;
  const tasks = [...app.registry]
    .filter(({ name }) => !isBuiltinTask(name))
    .map((task) => annotated(task, config.taskAnnotations));
  let brokerRunId: string | null = null;
  const beatFindings: Finding[] = [];
  const brokerFindings = await withServer(target, async (redis) => {
    const facts = await serverFacts(redis, 'tasks');
    brokerRunId = facts.info.runId;
    const serverIssues = serverFindings(facts);
    if (facts.info.role === 'replica') return serverIssues;
    reached?.servers.push(await readBroker(redis, settings.keys));
    if (await mayUseRedBeat(app)) beatFindings.push(...(await redbeatFindings(app)));
    return [...serverIssues, ...(await writableBrokerFindings(app, settings, redis, replyTimeoutSeconds, reached))];
  });
  const results = resultTarget(config);
  const backendFindings =
    results === null
      ? await otherBackendFindings(app)
      : await withServer(results, async (redis) => {
          const facts = await serverFacts(redis, 'results');
          // If results are stored on the same Redis server as the broker, even in another database, do not check the
          // server's configuration again. That would repeat the findings that were reported for the broker.
          const isSameServer =
            results.displayUrl === target.displayUrl || (facts.info.runId !== null && facts.info.runId === brokerRunId);
          const serverIssues = isSameServer ? [] : serverFindings(facts);
          if (facts.info.role === 'replica') return serverIssues;
          if (!isSameServer) reached?.servers.push(await readResultServer(redis, config));
          const keys = new ResultKeys(keyprefixIn(config.resultBackendTransportOptions));
          const permissionIssues = await resultPermissionFindings(redis, keys);
          if (isSameServer || permissionIssues.length > 0) return [...serverIssues, ...permissionIssues];
          return [...serverIssues, ...(await undeclaredKeyFindings(redis, keys.task('doctor')))];
        });
  const reported = new Set(brokerFindings.map(({ text }) => text));
  return [
    ...brokerFindings,
    ...[...backendFindings, ...beatFindings].filter(({ text }) => !reported.has(text)),
    ...settingsFindings({
      config,
      warnings: await settingsWarnings(app),
      tasks,
      storesJobs: results !== null,
      visibilityTimeoutSeconds,
    }),
    ...compressionFindings(config, results),
    ...machineFindings(machineFacts(config)),
  ];
}

/**
 * Runs the checks that need a writable broker: permissions, unacknowledged messages, dead letters and visibility timeouts.
 */
async function writableBrokerFindings(
  app: Celeriac,
  settings: BrokerSettings,
  redis: RedisPort,
  replyTimeoutSeconds: number,
  reached: Reached | undefined,
): Promise<Finding[]> {
  const { fanout, keys, prioritySteps, target, visibilityTimeoutSeconds } = settings;
  const own = [...app.queues.all].filter(({ isBroadcast }) => isBroadcast !== true).map(({ name }) => name);
  const permissionIssues = await permissionFindings(
    redis,
    keys,
    own.flatMap((queue) => prioritySteps.map((step) => keys.list(queue, step))),
  );
  if (permissionIssues.length > 0) return permissionIssues;
  const subscriber = openSubscriber(target, CONNECTION);
  const commands = fanout.channel(`${app.config.controlExchange}.pidbox`);
  const subscribeIssues = await subscribeFindings(subscriber, commands, redis.displayUrl, keys);
  if (subscribeIssues.length > 0) return subscribeIssues;
  const missingCommands = await missingCommandFindings(redis);
  const lacks = [
    ...missingCommands,
    ...(await undeclaredKeyFindings(redis, keys.member('doctor'))),
    ...(await patternFindings(openSubscriber(target, CONNECTION), commands, redis.displayUrl)),
  ];
  if (missingCommands.length > 0) return lacks;
  try {
    const stats = await app.control.broadcast('stats', {}, { reply: true, timeout: replyTimeoutSeconds });
    if (reached !== undefined) reached.canAsk = true;
    return [
      ...lacks,
      ...unackedFindings(await unackedFacts(redis, settings)),
      ...(await deadLetterFindings(app.deadLetters)),
      ...visibilityFindings(visibilityTimeouts(byWorker(stats) as ByNode<WorkerStats>), visibilityTimeoutSeconds),
      ...nodeNameFindings(stats),
    ];
  } catch (error) {
    if (error instanceof RedisReplyError) return [...lacks, loses(`${redis.displayUrl}: ${explainError(error, keys)}`)];
    throw error;
  }
}

function redbeatFindings(app: Celeriac): Promise<Finding[]> {
  const { target, keys } = redbeatSettings(app.config);
  return withServer(target, (redis) => redbeatPermissionFindings(app, redis, keys.at(redis)));
}

/**
 * Connects to a Redis server and runs the given checks. A connection or authentication failure is returned as a finding
 * instead of being thrown.
 */
async function withServer(target: RedisTarget, use: (redis: RedisPort) => Promise<Finding[]>): Promise<Finding[]> {
  const redis = openRedis(target, CONNECTION);
  try {
    await redis.connect();
    return [...(await use(redis)), ...(await clusterFindings(target, redis))];
  } catch (error) {
    if (!(error instanceof BrokerConnectionError || error instanceof ConfigError)) throw error;
    return [loses(error.message)];
  } finally {
    redis.destroy();
  }
}

/**
 * Returns warnings that apply only to Redis Cluster, or none if `target` is not a cluster.
 * @param redis - an open connection to `target`
 */
async function clusterFindings(target: RedisTarget, redis: RedisPort): Promise<Finding[]> {
  const slot = hashSlotFor(target);
  if (slot?.isCluster !== true) return [];
  const owner = slot.owner === null ? '' : `, which ${nameOf(slot.owner)} serves`;
  const [coverage] = await redis.pipeline([['CONFIG', 'GET', 'cluster-require-full-coverage']]);
  return [
    surprises(
      `${target.displayUrl} is a cluster, and the keys of ${slot.prefix} are in hash slot ${slot.number}${owner}. Python workers and clients do not follow the hash slot: give them an address that always points to its primary, and restart them automatically, because they exit on failover`,
    ),
    ...(Array.isArray(coverage) && coverage[1] === 'yes'
      ? [
          delays(
            `${target.displayUrl} stops serving when any other shard is down: set cluster-require-full-coverage to no`,
          ),
        ]
      : []),
  ];
}

/** Finds workers that have the same node name. */
function nodeNameFindings(replies: readonly NodeReply[]): Finding[] {
  return sharedNames(replies).map((node) =>
    surprises(
      withCommand(
        `Several workers are named ${node}, so monitors show them as one, and a command for one reaches all: give each its own name`,
        '-n node@%h',
      ),
    ),
  );
}

/** Returns the replies by worker. A further worker with the same name is listed as `name (2)`. */
function byWorker(replies: readonly NodeReply[]): Record<string, unknown> {
  const counts = new Map<string, number>();
  return Object.fromEntries(
    replies
      .flatMap((each) => Object.entries(each))
      .map(([node, reply]) => {
        const number = (counts.get(node) ?? 0) + 1;
        counts.set(node, number);
        return [number === 1 ? node : `${node} (${number})`, reply];
      }),
  );
}
