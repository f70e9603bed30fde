/**
 * The reason why a worker cannot start a task. A celeriac worker reports it as a task attribute in its reply
 * to `registered`. Other workers omit attributes that they do not know.
 */

/** `token`: the task's `rateLimit` sets the pace. `slot`: the worker is full. */
export type Obstacle = (typeof OBSTACLES)[number];

export const OBSTACLE_ATTRIBUTE = 'celeriac_obstacle';

const OBSTACLES = ['token', 'slot', 'none'] as const;

/** Returns the obstacle in a reply to `registered` that asked only for this attribute, or null if it has none. */
export function obstacleIn(reply: unknown, task: string): Obstacle | null {
  if (!Array.isArray(reply)) return null;
  return OBSTACLES.find((obstacle) => reply.includes(`${task} [${OBSTACLE_ATTRIBUTE}=${obstacle}]`)) ?? null;
}
