/**
 * All places where a message can be in Redis.
 *
 * | place       | keys                                         | owner                                           |
 * | ----------- | -------------------------------------------- | ----------------------------------------------- |
 * | queued      | the queue's lists, one for each priority     | none                                            |
 * | arriving    | an inbox                                     | an instance, for one round trip                 |
 * | held        | `unacked` and `held:<instance>`              | an instance, or a Python worker (no `held` key) |
 * | parked      | `unacked` and `parked:<queue>`               | none; waits for its ETA                         |
 * | limited     | `unacked`, `waiting:<queue>` and a wait list | none; waits for a limit or for fair scheduling  |
 * | dead-letter | the dead letter stream                       | none; waits for an operator to requeue it       |
 */
export const PLACES = ['queued', 'arriving', 'held', 'parked', 'limited', 'dead-letter'] as const;
