/** The parts of the app that the admin operations (`why`, `queues`, `purge`) use. */
import type { Backend } from '../../backend/backend.ts';
import type { BrokerSettings } from '../../broker/base/settings.ts';
import type { FollowUpPorts } from '../../canvas/follow-ups/ports.ts';
import type { Config } from '../../config/config.ts';
import type { PythonLockServers } from '../../features/admission/unique/python-lock-servers.ts';
import type { Revoke } from '../../features/jobs/store/access/children.ts';
import { JobStore } from '../../features/jobs/store/access/store.ts';
import { jobKeysAt } from '../../features/jobs/store/format/keys.ts';
import type { Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { TaskRegistry } from '../../tasks/registry.ts';
import type { BroadcastOptions, NodeReply } from '../../client/control/mailbox.ts';
import type { Past } from './past.ts';
import type { Flags } from '../../features/history/flags.ts';
import type { HistoryKeys } from '../../features/history/keys.ts';

export interface OperationsPorts {
  readonly appName: string;
  readonly config: Config;
  readonly logger: Logger;
  readonly redis: RedisPort;
  readonly settings: BrokerSettings;
  readonly historyKeys: HistoryKeys;
  readonly flags: Flags;
  /** Names of the queues in the app's settings. */
  readonly queueNames: readonly string[];
  readonly tasks: TaskRegistry;
  readonly backend: () => Promise<Backend>;
  /** Reads the task history. The first call loads all of it. */
  readonly past: () => Promise<Past>;
  /** Returns a cheaper `past`, which may lack all tasks but this one and those that name it. */
  readonly pastAbout: (id: string) => () => Promise<Past>;
  readonly followUps: () => Promise<FollowUpPorts>;
  readonly revoke: Revoke;
  readonly pythonLocks: () => PythonLockServers;
  readonly broadcast: (
    method: string,
    args: Readonly<Record<string, unknown>>,
    options: BroadcastOptions,
  ) => Promise<NodeReply[]>;
}

/** Returns null unless the result backend is Redis, which jobs need. @param revoke - needed for actions on jobs */
export async function jobStoreOf(
  ports: Pick<OperationsPorts, 'backend' | 'config'>,
  revoke?: Revoke,
): Promise<JobStore | null> {
  const { redis, metas } = await ports.backend();
  return redis === null ? null : new JobStore(redis, await jobKeysAt(redis, ports.config), revoke && { metas, revoke });
}
