/**
 * Reruns a failed task with the same id. The message comes from the first of these sources that has it: the failures
 * that celeriac workers store, the dead letters, or a result stored with `result_extended`. Arguments are never
 * reconstructed from a `repr`.
 */
import { newDeliveryTag } from '../../broker/base/delivery-tag.ts';
import { priorityStep } from '../../broker/base/priorities.ts';
import { InputError } from '../../errors.ts';
import type { Failure, Failures } from '../../history/failures.ts';
import type { HistoryKeys } from '../../history/keys.ts';
import type { TaskFacts } from '../../history/record.ts';
import { HIDDEN } from '../../log.ts';
import { decodeEnvelope, encodeEnvelope, readBody, type Envelope } from '../../protocol/envelope.ts';
import type { TaskMeta } from '../../protocol/result-meta.ts';
import { withoutSentAt } from '../../protocol/sent-at.ts';
import { acceptSet, encodePayload } from '../../protocol/serializers/serializers.ts';
import { FAILURE, PENDING } from '../../protocol/states.ts';
import { readTaskBody, type TaskBody } from '../../protocol/task-message.ts';
import { Tuple } from '../../protocol/values/python-repr.ts';
import { saferepr } from '../../protocol/values/saferepr.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import { storedResult, type HistoryPorts } from './ports.ts';
import { withPendingState } from './pending-result.ts';

export interface RerunOptions {
  /** Replaces all positional arguments. */
  readonly args?: readonly unknown[] | undefined;
  /** Overrides these keyword arguments and keeps the others. */
  readonly kwargs?: Readonly<Record<string, unknown>> | undefined;
  /** Called with the task's name before anything is changed. Throw an error to cancel the rerun. */
  readonly check?: ((taskName: string) => void) | undefined;
}

export interface Rerun {
  readonly taskId: string;
  readonly taskName: string;
  /** Caveats about this rerun, such as that a chord's body or callbacks will not run. */
  readonly notes: readonly string[];
}

interface Ports extends HistoryPorts {
  readonly historyKeys: HistoryKeys;
  readonly failures: Failures;
  /** Returns the task's details from the recorded events. */
  readonly recorded: (taskId: string) => Promise<TaskFacts | undefined>;
}

/** TTL of the per-task rerun lock. It limits how long other clients are blocked if a client dies during a rerun. */
const LOCK_SECONDS = 10;

const CHORD_NOTE = "It is a part of a chord. If the chord has failed already, the chord's body will not run.";
const RESULT_NOTE = 'It is sent from its stored result, which has no chain, chord or callbacks: these will not run.';

export async function rerun(ports: Ports, taskId: string, options: RerunOptions): Promise<Rerun> {
  const { redis, historyKeys } = ports;
  // A rerun resets the task's result to PENDING and then sends it. Lock the task id meanwhile, or a second client
  // rerunning the same task could erase the result of the run that the first one started.
  const lock = historyKeys.rerunLock(taskId);
  if ((await redis.command('SET', lock, 1, 'NX', 'EX', LOCK_SECONDS)) === null)
    refuse(taskId, 'another client is sending it now');
  try {
    const [storedFailure, stored] = await Promise.all([ports.failures.read(taskId), storedResult(ports, taskId)]);
    const state = stored?.status ?? PENDING;
    // Accept PENDING as well as FAILURE. The backend reports PENDING when it has no result, which is also the case for
    // a failed task whose result was ignored or has expired.
    if (state !== FAILURE && state !== PENDING)
      refuse(taskId, `its state is ${state}, and only failed tasks run again`);
    if (storedFailure?.failure.withoutMessage === 'job') refuse(taskId, 'it is a job: use "celeriac jobs restart"');
    if (storedFailure !== null && storedFailure.message !== null)
      return await fromMessage(ports, storedFailure.failure, storedFailure.message, options);
    return (
      (await fromDeadLetter(ports, taskId, options)) ??
      (await fromResult(ports, taskId, stored, storedFailure?.failure, options))
    );
  } finally {
    await redis.command('DEL', lock).catch(() => undefined);
  }
}

async function fromMessage(ports: Ports, failure: Failure, raw: string, options: RerunOptions): Promise<Rerun> {
  const { id: taskId, name: taskName, queue } = failure;
  options.check?.(taskName);
  const envelope = decodeEnvelope(raw);
  const body = await bodyOf(ports, envelope);
  if (isChanged(options)) {
    if (body === null)
      refuse(taskId, 'its arguments cannot be changed, since its message is of protocol 1 or cannot be read here');
    replaceArguments(ports, envelope, body, options);
  }
  // Give the resent message a new delivery tag. Workers store a received message in the Redis hash `unacked` under its
  // tag, and the failed run's copy may still be there, so the two would collide.
  envelope.properties['delivery_tag'] = newDeliveryTag();
  const list = ports.keys.list(queue, priorityStep(envelope.properties['priority'], ports.prioritySteps));
  const message = withoutSentAt(Buffer.from(encodeEnvelope(envelope)));
  await sendAsPending(ports, taskId, body, async () => {
    if (!(await ports.failures.resend(failure, message, [list]))) refuse(taskId, 'its message has just been dropped');
  });
  return { taskId, taskName, notes: notesOn(body) };
}

async function fromDeadLetter(ports: Ports, taskId: string, options: RerunOptions): Promise<Rerun | null> {
  const letter = await ports.deadLetters.get(taskId);
  if (letter === null || letter.taskName === null) return null;
  options.check?.(letter.taskName);
  if (isChanged(options)) refuse(taskId, 'it is a dead letter, which can be requeued only with its original arguments');
  const body = await bodyOf(ports, decodeEnvelope(letter.message.toString()));
  await sendAsPending(ports, taskId, body, async () => {
    if ((await ports.deadLetters.requeue([letter.id])).length === 0)
      refuse(taskId, 'its dead letter has no queue to return to');
  });
  return { taskId, taskName: letter.taskName, notes: notesOn(body) };
}

async function fromResult(
  ports: Ports,
  taskId: string,
  stored: TaskMeta | null,
  failure: Failure | undefined,
  options: RerunOptions,
): Promise<Rerun> {
  if (stored?.status !== FAILURE && failure === undefined) refuse(taskId, 'no failure of it is stored');
  const { name, args, kwargs, queue } = stored?.extra ?? {};
  const taskName = textOrNull(name);
  if (taskName === null || !Array.isArray(args) || !isObjectNotArray(kwargs)) {
    refuse(
      taskId,
      failure?.withoutMessage === 'too-large'
        ? 'its message was too large to keep: raise celeriac_failed_max_bytes'
        : 'its arguments are not stored. For Python workers set result_extended = True (django-db stores only their text); ' +
            'for celeriac workers leave celeriac_keep_failed on',
    );
  }
  if (stored?.status !== FAILURE) refuse(taskId, 'it has been sent again already');
  options.check?.(taskName);
  const queueName = textOrNull(queue);
  // Logs and events show a task's arguments as `argsrepr`, which the original sender may have customized to mask
  // secrets. A stored result lacks that text, so take it from the task history instead of printing the real arguments.
  const shown = failure ?? (await ports.recorded(taskId));
  const sendOptions = {
    taskId,
    ...withOverrides({ args, kwargs }, options),
    ...reprsOf(ports, { args, kwargs }, { argsrepr: shown?.args, kwargsrepr: shown?.kwargs }, options),
    ...(queueName === null ? {} : { queue: queueName }),
  };
  await sendAsPending(ports, taskId, null, () => ports.send(taskName, sendOptions));
  if (failure !== undefined) await ports.failures.forget(failure);
  return { taskId, taskName, notes: [RESULT_NOTE] };
}

/**
 * Resets the task to PENDING and sends it. The remaining tasks of its chain are reset too, because they failed along
 * with it.
 */
async function sendAsPending(
  ports: Ports,
  taskId: string,
  body: TaskBody | null,
  send: () => Promise<unknown>,
): Promise<void> {
  const following = (body?.embed.chain ?? []).flatMap((next) => textOrNull(optionsOf(next)['task_id']) ?? []);
  await withPendingState(await ports.backend(), [taskId, ...following], send);
}

function notesOn(body: TaskBody | null): string[] {
  const { chord = null, chain = null } = body?.embed ?? {};
  return chord !== null || chain?.some((next) => Boolean(optionsOf(next)['chord'])) ? [CHORD_NOTE] : [];
}

function optionsOf(signature: unknown): Readonly<Record<string, unknown>> {
  return isObjectNotArray(signature) && isObjectNotArray(signature['options']) ? signature['options'] : {};
}

/**
 * Decodes a message's body. Returns null for protocol 1, or for a serializer that only the worker's app has. Such a
 * message can still be resent unchanged.
 */
async function bodyOf({ config }: Ports, envelope: Envelope): Promise<TaskBody | null> {
  try {
    const accept = acceptSet([envelope.contentType ?? 'json']);
    return readTaskBody(await readBody(envelope, { accept, maxBytes: config.celeriacMaxMessageBytes }));
  } catch {
    return null;
  }
}

function replaceArguments(ports: Ports, envelope: Envelope, body: TaskBody, options: RerunOptions): void {
  const { args, kwargs } = withOverrides(body, options);
  const { data } = encodePayload([args, kwargs, body.embed], envelope.contentType);
  envelope.body = Buffer.from(data).toString('base64');
  envelope.properties['body_encoding'] = 'base64';
  delete envelope.headers['compression'];
  Object.assign(envelope.headers, reprsOf(ports, body, envelope.headers, options));
}

/**
 * Returns the `argsrepr` and `kwargsrepr` that logs and events show for the rerun. If the original sender set a custom
 * repr, it meant to mask the arguments, so changed arguments are masked too.
 */
function reprsOf(
  { config }: Ports,
  original: Arguments,
  before: Readonly<Record<string, unknown>>,
  options: RerunOptions,
): { argsrepr: string; kwargsrepr: string } {
  const { args, kwargs } = withOverrides(original, options);
  const shown = (text: unknown, isKept: boolean, plain: readonly unknown[], after: unknown): string => {
    if (config.celeriacHideArguments || typeof text !== 'string') return HIDDEN;
    if (isKept) return text;
    return plain.some((value) => saferepr(value) === text) ? saferepr(after) : HIDDEN;
  };
  return {
    argsrepr: shown(
      before['argsrepr'],
      options.args === undefined,
      [original.args, new Tuple(original.args)],
      new Tuple(args),
    ),
    kwargsrepr: shown(before['kwargsrepr'], options.kwargs === undefined, [original.kwargs], kwargs),
  };
}

type Arguments = Pick<TaskBody, 'args' | 'kwargs'>;

function withOverrides(original: Arguments, { args, kwargs }: RerunOptions): Arguments {
  return { args: args === undefined ? original.args : [...args], kwargs: { ...original.kwargs, ...kwargs } };
}

const isChanged = ({ args, kwargs }: RerunOptions): boolean => args !== undefined || kwargs !== undefined;

function refuse(taskId: string, reason: string): never {
  throw new InputError(`task ${taskId} cannot run again: ${reason}`);
}
