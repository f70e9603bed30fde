/**
 * Serves the suspended tasks of queues that have no celeriac worker. Their messages stay parked, and any worker or manager
 * checks them in place of worker/wait-gate.ts. A message whose wait has ended goes to its list, where an autoscaler
 * counts it. It stays parked if Python workers consume the queue, because they would run the task from the start.
 * A worker that was killed has also left its other parked messages, which go to their lists when they are due.
 */
import type { Backend } from '../../../backend/backend.ts';
import { brokerSettings } from '../../../broker/base/settings.ts';
import { Places } from '../../../broker/places/places.ts';
import { SuspendedMessages } from '../../../broker/places/suspended.ts';
import type { Config } from '../../../config/config.ts';
import type { Logger } from '../../../log.ts';
import { waitsOf } from '../../../protocol/waits.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import { takeTurn } from '../../../redis/base/turn.ts';
import { periodic } from '../../../util/async/periodic.ts';
import { fieldsWithEndedCalls } from '../store/journal/ended-calls.ts';
import { statesWhileWaiting } from '../store/journal/ended-waits.ts';
import { roundSeconds } from './upkeep.ts';

interface Ports {
  readonly broker: RedisPort;
  readonly backend: Backend;
  readonly config: Config;
  readonly logger: Logger;
}

const MAX_ROUND_SECONDS = 20;
const PAGE_SIZE = 100;
const MAX_PAGES = 10;
/** The next check of a message that still waits. It also keeps the message from the sweep for the visibility timeout. */
const POSTPONED_SECONDS = 3 * 3600;

/** Runs until the signal is aborted, and never rejects. */
export function serveUnattended(ports: Ports, signal: AbortSignal): Promise<void> {
  const { broker, config, logger } = ports;
  const settings = brokerSettings(config, 'write');
  const { keys } = settings;
  const messages = new SuspendedMessages(broker, keys);
  const places = new Places(broker, settings);
  const seconds = Math.min(roundSeconds(config), MAX_ROUND_SECONDS);
  const reported = new Set<string>();

  const requeue = async (queue: string, fields: readonly string[]): Promise<void> => {
    // Only celeriac workers discover Python workers, so a queue without any has no recent sign of them.
    const mayHavePython =
      Object.hasOwn(config.celeriacPythonQueues, queue) ||
      (await broker.command('ZSCORE', keys.pythonQueues, queue)) !== null;
    if (!mayHavePython) return places.requeueParked(queue, fields);
    if (!reported.has(queue))
      logger.warn(
        `Suspended tasks of queue "${queue}" can go on, but no celeriac worker consumes it. They stay parked, because ` +
          `a Python worker has consumed it, and would run them from the start. Start a worker with -Q ${queue}`,
      );
    reported.add(queue);
  };

  const serve = async (queue: string): Promise<void> => {
    for await (const fields of fieldsWithEndedCalls(messages, ports.backend, queue)) await messages.wake(queue, fields);
    const ended: string[] = [];
    const plain: string[] = [];
    try {
      for (let page = 0; page < MAX_PAGES && !signal.aborted; page += 1) {
        // They are postponed before their check, so that no wake-up is lost.
        const due = await messages.postponeDue(queue, PAGE_SIZE, POSTPONED_SECONDS);
        await Promise.all(
          due.map(async ({ field, message }) => {
            const waits = message && waitsOf(message.envelope);
            if (message === null || waits === null) return void plain.push(field);
            const task = {
              id: message.taskId ?? '',
              headers: message.envelope.headers,
              mayBePaused: true,
              mayBeForeign: true,
            };
            // A worker decides after an error, and if the steps are not here: its app may have another result backend.
            const states = await statesWhileWaiting(ports, task, waits).catch(() => null);
            if (states === null) ended.push(field);
            else if (waits.untilMs !== null) await messages.wake(queue, [field], (waits.untilMs - Date.now()) / 1000);
          }),
        );
        if (due.length === 0) break;
      }
    } finally {
      await messages.wake(queue, [...plain, ...ended]);
    }
    await places.requeueParked(queue, plain);
    if (ended.length > 0) await requeue(queue, ended);
  };

  const round = async (): Promise<void> => {
    for (const queue of await places.unattendedQueues())
      if (await takeTurn(broker, keys.awaitedSweep(queue), seconds * 850)) await serve(queue);
  };
  return periodic(seconds, signal, round, (error) =>
    logger.debug('The suspended tasks of queues without a worker could not be checked', { error }),
  );
}
