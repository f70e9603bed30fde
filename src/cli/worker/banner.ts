/**
 * The worker's startup banner, with the same fields and layout as Celery's. Counterpart: celery/apps/worker.py, 5.6.3.
 */
import { platform, release } from 'node:os';
import type { QueueDeclaration } from '../../broker/routing/queue.ts';
import { brokerSettings } from '../../broker/base/settings.ts';
import type { Celeriac } from '../../app/app.ts';
import { printable } from '../../log/celery-log-lines.ts';
import { maskUrl } from '../../util/values/masked-url.ts';
import { packageVersion } from '../../util/system/package-version.ts';
import type { AutoscaleRange } from '../../worker/pool/base/autoscale.ts';

export interface BannerInfo {
  readonly app: Celeriac;
  readonly nodename: string;
  readonly pool: string;
  readonly concurrency: number;
  readonly autoscale: AutoscaleRange | undefined;
  readonly queues: readonly QueueDeclaration[];
  /**
   * Which tasks the `[tasks]` section lists: the app's tasks at log level info, and also the built-in `celery.*` tasks
   * at debug.
   */
  readonly tasks: 'none' | 'own' | 'all';
}

/** ASCII art of a celeriac root, printed to the left of the banner's lines. */
const ART = [
  String.raw`   \ | | /      `,
  String.raw`    \|||/       `,
  String.raw`   .-"""-.      `,
  String.raw`  /  ' '  \     `,
  String.raw` |  '   '  |    `,
  String.raw` |   ' '   |    `,
  String.raw`  \   '   /     `,
  String.raw`   '-._.-'      `,
  String.raw`    / | \       `,
  String.raw`   '  '  '      `,
];
const MARGIN = ' '.repeat(16);

export function banner({ app, nodename, pool, concurrency, autoscale, queues, tasks }: BannerInfo): string {
  const { config } = app;
  const facts = [
    `${nodename} celeriac v${packageVersion()}`,
    '',
    `${platform()}-${release()}-node-${process.version} ${timestamp(new Date())}`,
    '',
    '[config]',
    `.> app:         ${app.name}`,
    `.> transport:   ${brokerSettings(config, 'read').target.displayUrl}`,
    `.> results:     ${config.resultBackend === null ? 'disabled://' : maskUrl(config.resultBackend)}`,
    `.> concurrency: ${autoscale === undefined ? concurrency : `{min=${autoscale.min}, max=${autoscale.max}}`} (${pool})`,
    `.> task events: ${config.workerSendTaskEvents ? 'ON' : 'OFF (enable -E to monitor tasks in this worker)'}`,
    '',
    '[queues]',
    ...[...queues].sort((a, b) => (a.name < b.name ? -1 : 1)).map(queueLine),
  ];
  const lines = facts.map((fact, row) => `${ART[row] ?? MARGIN}${fact}`.trimEnd());
  const names = tasks === 'none' ? [] : app.registry.names({ builtins: tasks === 'all' });
  const listed = tasks === 'none' ? [] : ['[tasks]', ...names.map((name) => `  . ${name}`), ''];
  return [' ', ...lines, '', ...listed, ''].map(printable).join('\n');
}

function queueLine({ name, exchange, exchangeType, routingKey }: QueueDeclaration): string {
  return `.> ${name.padEnd(16)} exchange=${exchange}(${exchangeType}) key=${routingKey}`;
}

/** Formats a date in local time as `YYYY-MM-DD HH:MM:SS`, like a Python datetime without microseconds. */
export function timestamp(now: Date): string {
  const shifted = new Date(now.getTime() - now.getTimezoneOffset() * 60_000);
  return shifted.toISOString().slice(0, 19).replace('T', ' ');
}
