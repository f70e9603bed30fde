/**
 * Works out how a failed or lost task can be rerun, without changing anything. The message comes from the first of these
 * sources that has it: the hold of a dead worker, the record of its run, the failures that celeriac workers keep, the dead
 * letters, or a result stored with `result_extended`. Arguments are never reconstructed from a `repr`.
 */
import type { Uncount } from '../../backend/chords.ts';
import type { DeadLetterFinder } from '../../broker/admin/dead-letter-finder.ts';
import type { DeadLetter } from '../../broker/admin/dead-letters.ts';
import { newDeliveryTag } from '../../broker/base/delivery-tag.ts';
import { priorityStep } from '../../broker/base/priorities.ts';
import { reopenChords } from '../../canvas/follow-ups/reopen-chords.ts';
import { unsentTasks, type UnsentTask } from '../../canvas/follow-ups/unsent-tasks.ts';
import { InputError } from '../../errors.ts';
import type { Failure, Failures } from '../../features/history/failures.ts';
import type { RerunMessage, RerunSource } from '../../features/history/scripts.ts';
import { decodeEnvelope, encodeEnvelope, type Envelope } from '../../protocol/envelope.ts';
import { CALL_HEADER, RERUN_HEADER } from '../../protocol/origin.ts';
import type { TaskMeta } from '../../protocol/result-meta.ts';
import { CANVAS_AT } from '../../protocol/canvas-time.ts';
import { SENT_AT } from '../../protocol/sent-at.ts';
import { acceptSet } from '../../protocol/serializers/serializers.ts';
import { FAILURE, PENDING, READY_STATES, RETRY, STARTED } from '../../protocol/states.ts';
import { readHeaders, readTaskBody, type TaskBody } from '../../protocol/task-message.ts';
import { readTaskPayload, verbatimArguments } from '../../protocol/forwarding.ts';
import { withCommand } from '../../util/values/command-advice.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import { storedState } from '../state/stored-state.ts';
import { chordAwaiting, failLostPart } from './lost-part.ts';
import { lostRunOf, type LostRun } from './lost-run.ts';
import { whyDiscarded, whyNeverRan, type NeverRanPorts } from './never-ran.ts';
import { recordedMessageOf, type RecordedMessage } from './recorded-run.ts';
import {
  encodingNotes,
  isChanged,
  replaceArguments,
  reprsOf,
  withOverrides,
  type ArgumentChanges,
} from './rerun-arguments.ts';
import { savedWork } from '../state/saved-work.ts';
import { sendingWith } from '../../tasks/context/passed-headers.ts';
import { rejectOtherScope, requireScope, resultNote } from './rerun-scope.ts';

/** The searches that the reruns of one request share. */
export interface Searches {
  readonly sourceQueues: (routingKey: string) => Promise<string[]>;
  readonly deadLetters: Pick<DeadLetterFinder<DeadLetter>, 'find'>;
}

export interface RerunPorts extends NeverRanPorts, Searches {
  readonly failures: Failures;
}

export interface RerunPlan {
  readonly taskName: string;
  readonly notes: readonly string[];
  readonly source: RerunSource;
  /** Ids of the later tasks of its chain, which the rerun can still complete. */
  readonly following: readonly string[];
  /** The state that its last run has left in the result backend, if that run was lost or has ignored its result. */
  readonly staleState?: string;
  /** Deletes the record of a lost run, or fails the chord that waits for a lost task whose message is gone. */
  readonly endLostRun?: () => Promise<void>;
  /** Builds the message and passes it to `push`. */
  readonly publish: (push: (message: RerunMessage) => Promise<void>) => Promise<void>;
}

/** The rerun of a task whose message a dead worker holds. A copy would run a second time when that is recovered. */
export interface RequeuePlan extends Pick<RerunPlan, 'taskName' | 'notes'> {
  /** Returns false if the message is no longer held by the dead worker. */
  readonly requeue: () => Promise<boolean>;
}

interface Changes extends ArgumentChanges {
  readonly scope?: Readonly<Record<string, unknown>> | undefined;
}

/** A call, as a result stored with `result_extended` has it. */
interface StoredCall extends Pick<TaskBody, 'args' | 'kwargs'>, Pick<TaskMeta, 'groupId' | 'parentId'> {
  readonly taskName: string;
  readonly routingKey: string | null;
}

/** A complete message that a worker has kept, and the queues that it goes to. */
interface KeptMessage {
  readonly taskName: string;
  readonly envelope: Envelope;
  readonly queues: readonly string[];
  readonly source: RerunSource;
}

const RESTART_ADVICE = withCommand('it is a job, so restart it instead', 'celeriac jobs restart');
const RESUME_ADVICE = withCommand(
  'it is a job, so resume it instead, which keeps its finished work',
  'celeriac jobs resume',
);
const CHORD_NOTE = "It is a part of a chord. If the chord has failed already, the chord's body will not run.";
const LOST_NOTE = 'Its worker died while it ran, so it may have done some or all of its work already.';
const LOST_PART_NOTE = 'Its chord cannot get its result, and fails. To run the body, send the whole chord again.';
const UNKNOWN_BODY_NOTE =
  "No event names the chord's body. If all other parts have finished, the body stays PENDING, and a caller that waits for it is not told. Revoke this task instead to make that caller raise.";
const HELD_NOTE =
  'Its worker died, and may have begun its work. Its message is requeued now, as it would be later anyway.';
const SCHEDULED_NOTE = 'Its worker died before it was due. Its message is requeued now, and still waits for its ETA.';
const EARLIER_NOTE = 'Its arguments are those of an earlier attempt. If the last attempt had others, they are lost.';

/**
 * @param isLost - skips asking the workers whether the task is lost. Such a plan is only a check, and must not be carried out
 * @throws InputError with the reason if the task cannot be rerun
 */
export async function planRerun(
  ports: RerunPorts,
  taskId: string,
  changes: Changes,
  isLost = false,
): Promise<RerunPlan | RequeuePlan> {
  const result = ports.backend().then((backend) => (backend.isEnabled ? backend.fetch(taskId) : null));
  const [kept, stored] = await Promise.all([ports.failures.read(taskId), result]);
  const state = stored?.status ?? PENDING;
  // The state is PENDING if the task's result was ignored or has expired, or if a client died during a rerun.
  const mayHaveFailed = state === FAILURE || state === PENDING;
  const failure = kept?.failure;
  if (mayHaveFailed && failure?.withoutMessage === 'job') refuse(taskId, await jobAdvice(ports, taskId));
  if (READY_STATES.has(state) && state !== FAILURE) refuseState(taskId, state);
  const keptMessage = async (): Promise<KeptMessage | null> =>
    kept?.message == null ? deadLetterOf(ports, taskId, failure) : keptFailure(kept.failure, kept.message);

  if (mayHaveFailed) {
    const message = await keptMessage();
    if (message !== null) return fromMessage(ports, taskId, message, changes);
    const hasFailed =
      state === FAILURE || (await ports.redis.command('EXISTS', ports.historyKeys.unsentRerun(taskId))) === 1;
    if (hasFailed || failure !== undefined) {
      await refuseJob(ports, taskId);
      const call = await failedCall(ports, taskId, stored, failure);
      if (!hasFailed) refuse(taskId, 'it has been sent again already');
      return fromResult(ports, taskId, call, failure, changes);
    }
  }

  // A task that ignores its result keeps the last state that its handler has reported, such as PROGRESS.
  const isOwnState = !mayHaveFailed && state !== STARTED && state !== RETRY;
  const lost: LostRun | null = isLost ? { kind: 'lost' } : await lostRun(ports, taskId, isOwnState);
  if (lost?.kind === 'failed' && isOwnState) {
    await refuseJob(ports, taskId);
    const message = (await keptMessage()) ?? refuse(taskId, 'it ignores its result, and its message was not kept');
    return { ...(await fromMessage(ports, taskId, message, changes)), staleState: state };
  }
  if (lost === null || lost.kind === 'failed') {
    if (!mayHaveFailed) refuseState(taskId, state);
    await refuseDiscarded(ports, taskId);
    refuse(taskId, (await whyDiscarded(ports, taskId, stored)) ?? 'no failure of it is stored');
  }
  if (lost.kind === 'held') {
    rejectOtherScope(ports.config, taskId, lost.headers, changes.scope);
    if (isChanged(changes)) refuse(taskId, 'its arguments cannot be changed, since its message is requeued as it is');
    return { taskName: lost.taskName, notes: [lost.isDue ? HELD_NOTE : SCHEDULED_NOTE], requeue: lost.requeue };
  }
  await refuseJob(ports, taskId);
  const recorded = await recordedMessageOf(ports, taskId);
  if (recorded !== null) return { ...(await fromRecord(ports, taskId, recorded, changes)), staleState: state };
  const message = await keptMessage();
  const plan = await (message === null
    ? fromResult(ports, taskId, lostCall(taskId, stored), failure, changes)
    : fromMessage(ports, taskId, message, changes));
  const isEarlier = message !== null || state === RETRY;
  const notes = [LOST_NOTE, ...(isEarlier ? [EARLIER_NOTE] : []), ...plan.notes];
  const chord = message === null ? await chordAwaiting(ports, taskId, stored?.groupId ?? null) : null;
  if (chord === null) return { ...plan, staleState: state, notes };
  notes.push(LOST_PART_NOTE, ...(chord.bodyId === undefined ? [UNKNOWN_BODY_NOTE] : []));
  return { ...plan, staleState: state, notes, endLostRun: () => failLostPart(ports, taskId, chord) };
}

async function lostRun(ports: RerunPorts, taskId: string, isOwnState: boolean): Promise<LostRun | null> {
  // Asking the workers takes seconds, which a bulk rerun must not spend on each task that is known to have ended.
  const { state = '' } = (await ports.recorded(taskId)) ?? {};
  if (READY_STATES.has(state) && !(isOwnState && state === FAILURE)) return null;
  return lostRunOf(ports, taskId);
}

/** A job whose worker died has no kept failure that says that it is a job. */
async function refuseJob(ports: RerunPorts, taskId: string): Promise<void> {
  if ((await storedState(ports, taskId)).isJob) refuse(taskId, await jobAdvice(ports, taskId));
}

async function refuseDiscarded({ flags }: RerunPorts, taskId: string): Promise<void> {
  if ((await flags.read('discarded', [taskId])).size > 0)
    refuse(taskId, 'its dead letter was discarded. Send it as a new task');
}

async function jobAdvice(ports: RerunPorts, taskId: string): Promise<string> {
  const { resumedAs, restartedAs } = await storedState(ports, taskId);
  if (restartedAs != null) return `it is a job, and has been restarted as ${restartedAs}`;
  if (resumedAs !== null) return `it is a job, and has been resumed as ${resumedAs}`;
  return (await savedWork(ports, taskId)) === null ? RESTART_ADVICE : RESUME_ADVICE;
}

function refuseState(taskId: string, state: string): never {
  refuse(taskId, `its state is ${state}, and only failed tasks run again, or those whose worker has died`);
}

export function refuse(taskId: string, reason: string): never {
  throw new InputError(`task ${taskId} cannot run again: ${reason}`);
}

function keptFailure({ id, name, queue, failedAtMs }: Failure, raw: string): KeptMessage {
  try {
    return { taskName: name, envelope: decodeEnvelope(raw), queues: [queue], source: { kind: 'failure', failedAtMs } };
  } catch {
    return refuse(id, 'the message that was kept for it is corrupt');
  }
}

async function deadLetterOf(
  ports: RerunPorts,
  taskId: string,
  failure: Failure | undefined,
): Promise<KeptMessage | null> {
  const letter = await ports.deadLetters.find(taskId);
  if (letter === null || letter.taskName === null) return null;
  const envelope = decodeEnvelope(letter.message.toString());
  const queues = letter.queue === '' ? await routedQueues(ports, envelope) : [letter.queue];
  if (queues.length === 0) refuse(taskId, 'its dead letter has no queue to return to');
  const source = { kind: 'dead-letter', letterId: letter.id, failedAtMs: failure?.failedAtMs } as const;
  return { taskName: letter.taskName, envelope, queues, source };
}

async function routedQueues({ bindings }: RerunPorts, envelope: Envelope): Promise<string[]> {
  const { exchange, routing_key: routingKey } = deliveryInfoOf(envelope);
  return typeof exchange === 'string' && exchange !== '' ? bindings.lookup(exchange, textOrNull(routingKey) ?? '') : [];
}

async function fromMessage(
  ports: RerunPorts,
  taskId: string,
  { taskName, envelope, queues, source }: KeptMessage,
  changes: Changes,
): Promise<RerunPlan> {
  rejectOtherScope(ports.config, taskId, envelope.headers, changes.scope);
  const body = await bodyOf(ports, envelope);
  const notes: string[] = [];
  if (isChanged(changes)) {
    if (body === null)
      refuse(taskId, 'its arguments cannot be changed, since its message is of protocol 1 or cannot be read here');
    const verbatim = await verbatimArguments(envelope);
    if (verbatim === null) notes.push(...encodingNotes(envelope.headers, changes));
    replaceArguments(ports.config, envelope, { ...body, ...verbatim }, changes);
  }
  // A chord that the task is a part of is not in the chain, but in the `chord` option. Its body is not reset, because it
  // cannot complete once it has failed.
  const following = followingTasks(ports, body);
  const isChordPart = (body?.embed.chord ?? null) !== null || following.some(({ isPart }) => isPart);
  return {
    taskName,
    source,
    notes: isChordPart ? [CHORD_NOTE, ...notes] : notes,
    following: following.map(({ id }) => id),
    publish: async (push) => {
      const uncount = await reopenChordsOf(ports, envelope, body);
      await push(rerunMessage(ports, envelope, queues, source));
      await uncount?.();
    },
  };
}

async function fromRecord(
  ports: RerunPorts,
  taskId: string,
  recorded: RecordedMessage,
  changes: Changes,
): Promise<RerunPlan> {
  const source = { kind: 'result', failedAtMs: undefined } as const;
  const plan = await fromMessage(ports, taskId, { ...recorded, queues: [recorded.queue], source }, changes);
  const endLostRun = async (): Promise<void> => {
    if (!(await recorded.discard())) refuse(taskId, 'a worker is storing its failure now. Try again');
  };
  return { ...plan, notes: [LOST_NOTE, ...plan.notes], endLostRun };
}

/** Returns what to call after the message has been sent again, so that its open chords wait for it. */
export async function reopenChordsOf(
  ports: Pick<RerunPorts, 'app' | 'backend'>,
  envelope: Envelope,
  body: TaskBody | null,
): Promise<Uncount | null> {
  if (body === null || (body.embed.chord ?? body.embed.chain) == null) return null;
  const { id, group: groupId, groupIndex } = readHeaders(envelope);
  const task = { id, groupId, groupIndex, ...body.embed };
  return (await reopenChords(task, { app: ports.app, backend: await ports.backend() })).uncount;
}

export function followingTasks({ app }: Pick<RerunPorts, 'app'>, body: TaskBody | null): UnsentTask[] {
  return (body?.embed.chain ?? []).flatMap((step) => unsentTasks(step, app));
}

function callIn(stored: TaskMeta | null): StoredCall | null {
  if (stored === null) return null;
  const { name, args, kwargs, queue } = stored.extra;
  const taskName = textOrNull(name);
  if (taskName === null || !Array.isArray(args) || !isObjectNotArray(kwargs)) return null;
  return { taskName, args, kwargs, routingKey: textOrNull(queue), groupId: stored.groupId, parentId: stored.parentId };
}

async function failedCall(
  ports: RerunPorts,
  taskId: string,
  stored: TaskMeta | null,
  failure: Failure | undefined,
): Promise<StoredCall> {
  const neverRan =
    stored === null || failure !== undefined
      ? null
      : ((await whyDiscarded(ports, taskId, stored)) ?? (await whyNeverRan(ports, taskId, stored)));
  if (neverRan !== null) refuse(taskId, neverRan);
  const call = callIn(stored);
  if (call !== null) return call;
  await refuseDiscarded(ports, taskId);
  refuse(
    taskId,
    failure?.withoutMessage === 'too-large'
      ? 'its message was too large to keep: raise celeriac_failed_max_bytes'
      : 'its arguments are not stored. For Python workers set result_extended = True (django-db stores only their text); ' +
          'for celeriac workers leave celeriac_keep_failed on. That helps only later tasks, so send this one as a new task',
  );
}

function lostCall(taskId: string, stored: TaskMeta | null): StoredCall {
  // A PENDING result is left from an earlier rerun, which may have changed the arguments or still be on its way.
  const hasState = stored !== null && stored.status !== PENDING;
  const missing = hasState ? 'result_extended' : 'a result backend, result_extended and task_track_started';
  return (
    (hasState ? callIn(stored) : null) ??
    refuse(
      taskId,
      `its message was lost with its worker, and its arguments are not stored. To store them, workers need ${missing} ` +
        '(django-db stores only their text). With task_acks_late, the message survives the worker. ' +
        'That helps only later tasks, so send this one as a new task',
    )
  );
}

async function fromResult(
  ports: RerunPorts,
  taskId: string,
  { taskName, args, kwargs, routingKey, groupId, parentId }: StoredCall,
  failure: Failure | undefined,
  changes: Changes,
): Promise<RerunPlan> {
  const { scope } = changes;
  requireScope(ports.config, taskId, scope);
  if (failure?.scope !== undefined) rejectOtherScope(ports.config, taskId, failure.scope, scope);
  // Logs and events show a task's arguments as `argsrepr`, which the original sender may have customized to mask
  // secrets. A stored result lacks that text, so take it from the task history instead of printing the real arguments.
  const recorded = await ports.recorded(taskId);
  const known = failure ?? recorded;
  const queue = failure?.queue ?? (await sourceQueue(ports, taskId, routingKey, known?.queue));
  const reprs = { argsrepr: known?.args, kwargsrepr: known?.kwargs };
  const options = {
    taskId,
    // These keep the task in its workflow. Without the chord's body, a worker does not count it as a part.
    ...(groupId !== null && { groupId }),
    ...(parentId !== null && { parentId }),
    ...(recorded?.rootId !== undefined && { rootId: recorded.rootId }),
    ...withOverrides({ args, kwargs }, changes),
    ...reprsOf(ports.config, { args, kwargs }, reprs, changes),
    ...(queue === undefined ? {} : { queue }),
  };
  const source = { kind: 'result', failedAtMs: failure?.failedAtMs } as const;
  const send: RerunPlan['publish'] = (push) =>
    ports.app.sender.sendThrough(taskName, options, async (envelope, targets) => {
      const queues = queue === undefined ? targets.map((target) => target.queue) : [queue];
      if (queues.length === 0) refuse(taskId, 'its route leads to no queue');
      // The queue's exchange could deliver it to further queues, so address it to the queue itself.
      if (queue !== undefined) envelope.properties['delivery_info'] = { exchange: '', routing_key: queue };
      await push(rerunMessage(ports, envelope, queues, source));
      return true;
    });
  // The code that asks for the rerun may have a scope of its own, which the task must not inherit.
  const publish: typeof send = (push) => sendingWith(ports.config, scope ?? {}, () => send(push));
  return { taskName, source, notes: [resultNote(scope), ...encodingNotes(reprs, changes)], following: [], publish };
}

/**
 * Returns the queue that a task came from, or undefined if nothing is known about it and the routes must decide.
 *
 * @param recorded - the queue in the task's events. For a message that was sent to an exchange, that is only a hint.
 */
async function sourceQueue(
  ports: RerunPorts,
  taskId: string,
  routingKey: string | null,
  recorded: string | undefined,
): Promise<string | undefined> {
  if (routingKey === null) return recorded;
  const queues = await ports.sourceQueues(routingKey);
  if (queues.length === 1) return queues[0];
  if (recorded !== undefined && queues.includes(recorded)) return recorded;
  return refuse(
    taskId,
    `its result names only the routing key "${routingKey}", which leads to the queues ${queues.join(', ')}. ` +
      'Send it as a new task, or set task_send_sent_event in its sender, so that the history records the queue',
  );
}

/** Turns a message into a new call, which has nothing left of the earlier delivery. */
function rerunMessage(
  { settings: { keys, prioritySteps } }: RerunPorts,
  envelope: Envelope,
  queues: readonly string[],
  source: RerunSource,
): RerunMessage {
  const { [SENT_AT]: _sentAt, [CALL_HEADER]: _call, redelivered: _inHeaders, ...headers } = envelope.headers;
  const { redelivered: _inInfo, ...info } = deliveryInfoOf(envelope);
  // The failed message may still be in `unacked` under its delivery tag, so the rerun needs another one.
  const { [CANVAS_AT]: _canvasAt, ...kept } = envelope.properties;
  const properties = { ...kept, delivery_info: info, delivery_tag: newDeliveryTag() };
  const step = priorityStep(envelope.properties['priority'], prioritySteps);
  return {
    source,
    text: encodeEnvelope({ ...envelope, headers: { ...headers, [RERUN_HEADER]: true }, properties }),
    lists: queues.map((queue) => keys.list(queue, step)),
  };
}

function deliveryInfoOf({ properties: { delivery_info: info } }: Envelope): Readonly<Record<string, unknown>> {
  return isObjectNotArray(info) ? info : {};
}

/**
 * Decodes a message's body. Returns null for protocol 1, or for a serializer that only the worker's app has. Such a
 * message can still be resent unchanged.
 */
export async function bodyOf({ config }: Pick<RerunPorts, 'config'>, envelope: Envelope): Promise<TaskBody | null> {
  try {
    const accept = acceptSet([envelope.contentType ?? 'json']);
    return readTaskBody(await readTaskPayload(envelope, { accept, maxBytes: config.celeriacMaxMessageBytes }));
  } catch {
    return null;
  }
}
