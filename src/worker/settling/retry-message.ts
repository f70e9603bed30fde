/**
 * Builds and sends the message for a retry. It has the same ID and an incremented retry count. Other fields are copied
 * from the original message unless the retry options override them. As in Celery, the serializer and compression come
 * from the task's options and not from the original message.
 *
 * Counterparts: Task.signature_from_request and Task.retry in celery/app/task.py, 5.7.0. The headers match those of the
 * retry messages recorded from Celery (the `retry_*` scenarios in test/golden/recordings/scenarios.jsonl).
 */
import { hostname } from 'node:os';
import { markOf, SEND_MARK } from '../../broker/routing/send-marks.ts';
import { withPassedHeaders } from '../../tasks/context/passed-headers.ts';
import { HIDDEN_ARGUMENTS, type Sender } from '../../client/send.ts';
import type { Config } from '../../config/config.ts';
import { isoformat, parseIso8601 } from '../../protocol/values/iso8601.ts';
import { anonNodename } from '../../protocol/nodename.ts';
import { Tuple } from '../../protocol/values/python-repr.ts';
import { isCustomRepr } from '../../protocol/values/saferepr.ts';
import { buildTaskMessage } from '../../protocol/task-publish.ts';
import type { RetryOutcome } from '../../tasks/outcome/outcome.ts';
import { keepUnchanged, nextArguments } from '../../tasks/retry.ts';
import type { Request } from '../request/request.ts';
import type { ReceivedEventHeaders } from '../reporting/task-events.ts';
import { CALL_HEADER, nextAttempt } from '../../protocol/origin.ts';
import { verbatimArguments } from '../../protocol/forwarding.ts';
import { keepVerbatim } from '../../protocol/serializers/verbatim.ts';
import { withOmitted } from '../../protocol/omitted.ts';
import { openWaitsOf } from '../../protocol/waits.ts';

/** @returns the headers of the next attempt that a `task-received` event needs. */
export async function sendRetry(
  sender: Sender,
  config: Config,
  request: Request,
  { plan }: RetryOutcome,
): Promise<ReceivedEventHeaders> {
  const { headers, body, envelope, deliveryInfo, type } = request;
  const { options } = plan;
  const own = type.definition.options;
  const received = await verbatimArguments(request.delivery.decode(), body);
  const { parameters } = type.definition;
  // Unchanged arguments get their types back from the body first. `received` is not enough for that: only JSON has a
  // verbatim form, and a gate may have added arguments.
  const typed = keepUnchanged(nextArguments(plan, body, parameters), body, parameters);
  const { args, kwargs } = received === null ? typed : keepUnchanged(typed, received, parameters);
  const current = keepVerbatim({ args: body.args, kwargs: body.kwargs }, received);
  // In pool async, `current` has the handler's changes in place, which do not make a repr custom.
  const forms = received === null || body.isRewritten ? [current] : [current, received];
  const hidesArgs = forms.every((form) =>
    isCustomRepr(headers.argsrepr, new Tuple(form.args), config.taskReprMaxlevels),
  );
  const hidesKwargs = forms.every((form) => isCustomRepr(headers.kwargsrepr, form.kwargs, config.taskReprMaxlevels));
  const { custom, ...next } = nextAttempt(plan, headers);
  // These stay even if the retry has headers of its own.
  const call =
    custom[CALL_HEADER] === undefined ? {} : { [CALL_HEADER]: custom[CALL_HEADER], [SEND_MARK]: markOf(custom) };
  const nextHeaders =
    options.headers === undefined
      ? custom
      : { ...withPassedHeaders(config, keepVerbatim(options.headers, custom)), ...call };
  const message = buildTaskMessage({
    // Producers hide sensitive arguments from logs by setting their own `argsrepr` or `kwargsrepr`. Copy such a value,
    // because null would generate a new one that shows the real arguments.
    argsrepr: hidesArgs ? headers.argsrepr : null,
    kwargsrepr: hidesKwargs ? headers.kwargsrepr : null,
    reprLevels: config.taskReprMaxlevels,
    ...(config.celeriacHideArguments ? HIDDEN_ARGUMENTS : {}),
    id: headers.id,
    task: headers.task,
    args,
    kwargs,
    countdown: plan.countdownSeconds,
    eta: plan.eta,
    expires: options.expires ?? expiresHeader(request) ?? openWaitsOf(request)?.expires ?? null,
    retries: next.retries,
    groupId: headers.group,
    groupIndex: headers.groupIndex,
    timeLimit: options.timeLimit === undefined ? headers.timelimit.hard : options.timeLimit,
    softTimeLimit: options.softTimeLimit === undefined ? headers.timelimit.soft : options.softTimeLimit,
    rootId: headers.rootId,
    // A task without a parent becomes the parent of its own retry. Retry messages recorded from Celery do the same.
    parentId: headers.parentId ?? headers.id,
    shadow: headers.shadow,
    origin: headers.origin ?? anonNodename(process.pid, hostname()),
    ignoreResult: options.ignoreResult ?? request.ignoresResult,
    replacedTaskNesting: headers.replacedTaskNesting,
    stampedHeaders: headers.stampedHeaders,
    stamps: headers.stamps,
    callbacks: body.embed.callbacks,
    errbacks: body.embed.errbacks,
    chain: body.embed.chain,
    chord: body.embed.chord,
    headers: plan.omitted === undefined ? nextHeaders : withOmitted(nextHeaders, plan.omitted),
    replyTo: typeof envelope.properties['reply_to'] === 'string' ? envelope.properties['reply_to'] : '',
    // Celery's retry messages also have `origin` as a message property. Unlike the header above, it stays null if the
    // producer sent no origin, as in protocol 1.
    properties: { origin: headers.origin },
  });
  const toExchange = deliveryInfo.exchange !== '' && options.queue === undefined;
  const priority = options.priority ?? deliveryInfo.priority;
  await sender.publish(message, {
    ...(toExchange
      ? { exchange: deliveryInfo.exchange, routingKey: options.routingKey ?? deliveryInfo.routingKey }
      : { queue: options.queue ?? deliveryInfo.routingKey }),
    ...(priority === null ? {} : { priority }),
    serializer: options.serializer ?? own.serializer ?? config.taskSerializer,
    compression: options.compression ?? own.compression ?? config.taskCompression ?? undefined,
  });
  const { parent_id: parentId, argsrepr, kwargsrepr, retries, eta, expires } = message.headers;
  return {
    ...headers,
    ...({ parentId, argsrepr, kwargsrepr, retries, eta, expires } as Partial<ReceivedEventHeaders>),
    queue: options.queue,
  };
}

/**
 * Returns the `expires` header for the retry. The original string is kept if protocol 2 parses it to the same time.
 * Otherwise the time is reformatted as ISO 8601.
 */
function expiresHeader({ headers: { expires }, expiresAtMs }: Request): string | null {
  if (expires === null || expiresAtMs === null) return null;
  const isPlain = typeof expires === 'string' && parseIso8601(expires)?.epochMs === expiresAtMs;
  return isPlain ? expires : isoformat(expiresAtMs);
}
