/**
 * The two state machines of a request. They are separate because a message is acknowledged before or after its run.
 * An event that a table does not list leaves the state as it is.
 */

/**
 * How far the worker has come with a request.
 *
 *   phase       meaning                                              event    next        caused by
 *   received    passes the gates, or waits for a token or a slot     accept   accepted    Acceptance
 *                                                                    settle   settling    a gate that ends the task
 *                                                                    leave    left        parking, waiting, requeue
 *   accepted    has passed all gates, and waits for its early ack    run      running     Dispatcher
 *               or its turn in the pool                              leave    left        a lost ack, a cold shutdown
 *   running     the pool runs it, and the worker awaits the outcome  stop     settling    an outcome, also a forced one
 *                                                                    leave    abandoned   a cold shutdown
 *   settling    its outcome is being stored                          leave    left        the end of `settle`
 *   abandoned   its message is requeued, but its handler still runs  stop     left        the handler's end
 *   left        the features' hook `left` has been triggered
 */
export type Phase = 'received' | 'accepted' | 'running' | 'settling' | 'abandoned' | 'left';

export type PhaseEvent = 'accept' | 'run' | 'stop' | 'settle' | 'leave';

const NEXT_PHASE: Readonly<Record<Phase, Readonly<Partial<Record<PhaseEvent, Phase>>>>> = {
  received: { accept: 'accepted', settle: 'settling', leave: 'left' },
  accepted: { run: 'running', leave: 'left' },
  running: { stop: 'settling', leave: 'abandoned' },
  settling: { leave: 'left' },
  abandoned: { stop: 'left' },
  left: {},
};

export function nextPhase(phase: Phase, event: PhaseEvent): Phase {
  return NEXT_PHASE[phase][event] ?? phase;
}

/**
 * Whether the worker still has to acknowledge the request's message.
 *
 *   state     meaning                                                  event          next
 *   owed      the worker must acknowledge or requeue the message       ackEarly       undoable
 *                                                                      takeAck        done
 *   undoable  the early ack is sent and the handler has not started.   run            done
 *             A cold shutdown restores the message
 *   done      the ack, requeue or dead letter is sent, or about to be
 */
export type Ack =
  | { readonly state: 'owed' | 'done' }
  /** `reply` resolves to false if the message was no longer this worker's. */
  | { readonly state: 'undoable'; readonly reply: Promise<boolean> };

export const ACK_OWED: Ack = { state: 'owed' };
export const ACK_DONE: Ack = { state: 'done' };
