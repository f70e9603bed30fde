/**
 * Applies the revokes, terminates and cancels that were sent while the worker did not hear remote control.
 *
 * Differs from Celery, whose workers never learn of such a revoke.
 */
import { constants } from 'node:os';
import type { Terminate } from '../../broker/control/revoked-store.ts';
import { isAddressed } from '../../client/control/pidbox.ts';
import { idString } from '../../protocol/typed-ids.ts';
import { jsonText } from '../../util/values/json-text.ts';
import { listOf } from '../../util/values/objects.ts';
import type { Revokes } from '../peers/revokes.ts';
import type { Terminator } from '../pool/base/terminate.ts';
import type { Request } from '../request/request.ts';
import type { CommandTable } from './command.ts';
import type { Uses } from '../gates/components.ts';

interface Ports extends Uses<'nodename' | 'state' | 'logger'> {
  /** The value of `control_exchange`. */
  readonly exchange: string;
  readonly commands: CommandTable;
  readonly requests: () => readonly Request[];
  readonly revokes: Revokes;
  readonly terminator: Terminator;
  readonly isCancelled: (request: Request) => Promise<boolean>;
}

const { SIGTERM } = constants.signals;
const warned = new WeakSet<Request>();

/** Call this after the subscriber has reconnected. Never rejects. */
export async function catchUpWithRevokes(ports: Ports): Promise<void> {
  const { state, revokes, logger } = ports;
  // The cancels do not wait for the revokes, because the broker's connection may return later than the result backend's.
  const cancels = [...state.active].map((request) => stopIfCancelled(request, ports));
  await Promise.all([revokes.load(), repeatTerminates(ports), ...cancels]);
  for (const request of state.active) {
    if (!runsOn(request) || !state.isRevoked(request.headers) || warned.has(request)) continue;
    warned.add(request);
    logger.warn(
      `Task ${request.name}[${request.id}] is revoked, but still runs. If you terminated it from Python while this worker was reconnecting, do so again`,
      request.logFields,
    );
  }
}

/**
 * Runs the command of each stored terminate that is meant for a request which the worker had at that time. A command that
 * the worker has heard runs again, which changes nothing. Never rejects.
 */
export async function repeatTerminates(ports: Ports): Promise<void> {
  const { nodename, exchange, commands, requests, revokes, logger } = ports;
  const sinceMs = requests().reduce((oldest, { createdAtMs }) => Math.min(oldest, createdAtMs), Infinity);
  if (sinceMs === Infinity) return;
  const terminates = await revokes.terminatesSince(sinceMs);
  const held = Map.groupBy(requests().flatMap(commandsFor), ({ target }) => jsonText(target));
  const repeat = async ({ target, signal, atMs, ...address }: Terminate & { atMs: number }): Promise<void> => {
    const hit = held.get(jsonText(target))?.find(({ createdAtMs }) => createdAtMs <= atMs);
    if (hit === undefined || address.exchange !== exchange || !isAddressed(address, nodename)) return;
    await commands[hit.method]?.({ ...hit.args, terminate: true, signal });
  };
  const report = (error: unknown): void => logger.error('A stored terminate could not be applied', { error });
  await Promise.all(terminates.map((terminate) => repeat(terminate).catch(report)));
}

/** Returns the targets by which a terminate can name the request, each with its command. */
function commandsFor({ id, headers, createdAtMs }: Request) {
  const byStamps = Object.entries(headers.stamps).flatMap(([name, values]) =>
    listOf(values).map((value) => ({
      target: [name, idString(value)],
      method: 'revoke_by_stamped_headers',
      args: { headers: { [name]: [value] } },
      createdAtMs,
    })),
  );
  return [{ target: id, method: 'revoke', args: { task_id: id }, createdAtMs }, ...byStamps];
}

async function stopIfCancelled(request: Request, { terminator, isCancelled, logger }: Ports): Promise<void> {
  if (!(await isCancelled(request)) || !runsOn(request)) return;
  logger.info(`Terminating ${request.id} (${SIGTERM})`);
  terminator.terminate(request, SIGTERM);
}

function runsOn({ isRunning, signum }: Request): boolean {
  return isRunning && signum === null;
}
