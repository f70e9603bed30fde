/**
 * Sends the `celery.chord_unlock` task, which polls a chord's header and then sends the body. Used for result backends
 * that cannot count header tasks.
 * Counterpart: fallback_chord_unlock of celery/backends/base.py, 5.7.0.
 */
import type { GroupResult } from '../results/group-result.ts';
import type { WireOptions } from '../tasks/options/send-options.ts';
import type { CanvasPort } from './canvas-app.ts';
import type { Signature } from './signature.ts';

/**
 * Routing options that `celery.chord_unlock` copies from the chord's body. It uses the body's queue because that queue
 * is certain to need a worker anyway.
 */
const ROUTING = ['queue', 'priority', 'exchange', 'routing_key'];

/** @param given - the send options of the chord. */
export async function sendUnlock(
  groupId: string,
  header: GroupResult,
  body: Signature,
  given: WireOptions,
  port: CanvasPort,
): Promise<void> {
  const { interval = null, max_retries: maxRetries = null, countdown = null } = given;
  const bodyOptions = Object.entries({ ...port.ownOptionsOf?.(body.task), ...body.options });
  await port.send({
    task: 'celery.chord_unlock',
    args: [groupId, body.toJSON()],
    kwargs: { interval, max_retries: maxRetries, result: header.results.map((result) => result.asTuple()) },
    options: {
      ...Object.fromEntries(bodyOptions.filter(([name, value]) => ROUTING.includes(name) && value !== null)),
      route_name: body.task,
      countdown: countdown ?? 1,
    },
    argsAsList: false,
  });
}
