/**
 * Remote control commands for the worker process as a whole. Secrets are masked in replies. Counterparts: stats, conf,
 * report, shutdown of celery/worker/control.py, and WorkController.stats, 5.6.3.
 */
import { bugReport } from '../../client/bug-report.ts';
import type { BrokerSettings } from '../../broker/base/settings.ts';
import type { CoreApp } from '../../client/app.ts';
import { censor } from '../../config/config.ts';
import { PythonError } from '../../protocol/exceptions.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import { maskSecrets } from '../../util/values/masked-url.ts';
import type { Autoscaler } from '../pool/base/autoscale.ts';
import type { Pool } from '../pool/base/pool.ts';
import type { WorkerState } from '../request/state.ts';
import { command, isTruthy, NO_REPLY, ok, ANY_KWARGS, type CommandTable } from './command.ts';

export interface HostPorts {
  readonly app: CoreApp;
  readonly broker: BrokerSettings;
  readonly state: WorkerState;
  readonly pool: Pool;
  readonly prefetchCount: () => number;
  readonly autoscaler: Autoscaler | undefined;
  /** Returns the celeriac-specific part of the `stats` reply. */
  readonly ownStats: () => Promise<Readonly<Record<string, unknown>>>;
  readonly shutdown: (reason: string) => void;
}

export function hostCommands(ports: HostPorts): CommandTable {
  const { app, shutdown } = ports;
  const conf = command('conf', ['with_defaults?', ANY_KWARGS], ({ with_defaults: all }) =>
    // A Python worker's reply always contains `deprecated_settings` and `include`, even if they were never set, so add
    // them here too.
    toPlainData({ deprecated_settings: null, include: app.config.include, ...censor(app.config, isTruthy(all)) }),
  );
  return {
    conf,
    dump_conf: conf,
    report: command('report', [], () => ok(bugReport(app))),
    stats: command('stats', [ANY_KWARGS], () => stats(ports)),
    shutdown: command('shutdown', ['msg?', ANY_KWARGS], ({ msg }) => {
      shutdown(typeof msg === 'string' ? msg : 'Got shutdown from remote');
      return NO_REPLY;
    }),
  };
}

async function stats(ports: HostPorts): Promise<Record<string, unknown>> {
  const { app, broker, state, pool, prefetchCount, autoscaler, ownStats } = ports;
  return {
    total: Object.fromEntries(state.totals),
    pid: process.pid,
    clock: String(app.clock.value),
    uptime: Math.round(process.uptime()),
    pool: pool.info(),
    broker: brokerInfo(app, broker),
    ...(autoscaler === undefined ? {} : { autoscaler: autoscaler.info() }),
    prefetch_count: prefetchCount(),
    rusage: resourceUsage(),
    ...(await ownStats()),
  };
}

/** Returns the broker details in the format of kombu's Connection.info. */
function brokerInfo({ config }: CoreApp, { target }: BrokerSettings): Record<string, unknown> {
  const [{ address, username, tls, socketPath }] = target.servers;
  return {
    hostname: socketPath ?? address.host,
    userid: username,
    virtual_host: String(target.db),
    port: address.port,
    insist: false,
    ssl: tls !== null,
    transport: 'redis',
    connect_timeout: config.brokerConnectionTimeout,
    transport_options: toPlainData(maskSecrets(config.brokerTransportOptions, '', config.celeriacSecretNames)),
    login_method: null,
    uri_prefix: null,
    heartbeat: config.brokerHeartbeat,
    failover_strategy: config.brokerFailoverStrategy ?? 'round-robin',
    alternates: [],
    credential_provider: null,
  };
}

/** Returns the process's resource usage under the field names of getrusage(2), as a Python worker does. */
function resourceUsage(): Record<string, number> {
  const usage = process.resourceUsage();
  return {
    utime: usage.userCPUTime / 1e6,
    stime: usage.systemCPUTime / 1e6,
    maxrss: usage.maxRSS,
    ixrss: usage.sharedMemorySize,
    idrss: usage.unsharedDataSize,
    isrss: usage.unsharedStackSize,
    minflt: usage.minorPageFault,
    majflt: usage.majorPageFault,
    nswap: usage.swappedOut,
    inblock: usage.fsRead,
    oublock: usage.fsWrite,
    msgsnd: usage.ipcSent,
    msgrcv: usage.ipcReceived,
    nsignals: usage.signalsCount,
    nvcsw: usage.voluntaryContextSwitches,
    nivcsw: usage.involuntaryContextSwitches,
  };
}

/** Returns a JSON-safe deep copy. Values such as functions are replaced by their repr, as in Celery's jsonify. */
function toPlainData(value: unknown, depth = 0): unknown {
  if (value === null || value === undefined) return null;
  if (typeof value === 'string' || typeof value === 'boolean') return value;
  if (typeof value === 'number') return Number.isFinite(value) ? value : pyRepr(value);
  if (depth > 20) return '...';
  if (Array.isArray(value)) return value.map((item) => toPlainData(item, depth + 1));
  if (value instanceof Date) return value.toJSON();
  if (value instanceof RegExp) return String(value);
  if (typeof value === 'object') {
    const prototype: unknown = Object.getPrototypeOf(value);
    if (prototype === Object.prototype || prototype === null)
      return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, toPlainData(item, depth + 1)]));
  }
  return reprOrThrow(value);
}

function reprOrThrow(value: unknown): string {
  try {
    return pyRepr(value);
  } catch {
    throw new PythonError('TypeError', ['a setting is not serializable']);
  }
}
