/** The authenticated caller and the role-based permission checks. All authorization rules belong in this file. */
import type { Config } from '../../config/config.ts';
import { ForbiddenError } from '../../errors.ts';
import { globToRegExp } from '../../util/values/glob.ts';
import type { Job } from '../job.ts';
import { SEND_TO_JOB } from '../../protocol/builtin-tasks.ts';

export type Role = 'admin' | 'viewer' | 'user';

export interface Principal {
  /** The user id, in the form that is stored in a job's `user_id`. */
  readonly user: string;
  readonly role: Role;
  /** The authentication method, for the audit log: `key:<name>`, `jwt` or `open`. */
  readonly via: string;
}

/** True for admins and viewers, who can see all jobs and tasks. The `user` role can see only its own jobs. */
export function seesAll({ role }: Principal): boolean {
  return role !== 'user';
}

/** True for admins, and for the owner of the job in question. Everything else is masked, and an owner's errors too (exit.ts). */
export function seesSecretsOf(principal: Principal | null, owner: string | null): boolean {
  return principal !== null && (principal.role === 'admin' || principal.user === owner);
}

/** @throws ForbiddenError unless the caller is an admin or a viewer. */
export function mustSeeAll(principal: Principal, what: string): void {
  if (!seesAll(principal)) throw new ForbiddenError(`${what} is for admins and viewers`);
}

/**
 * First check of every mutating request.
 * @throws ForbiddenError if the caller is a viewer.
 */
export function mustNotBeViewer({ role }: Principal): void {
  if (role === 'viewer') throw new ForbiddenError('viewers cannot make changes');
}

/** @throws ForbiddenError unless the caller owns the job or is an admin or a viewer. */
export function assertJobAccess(principal: Principal, job: Job): void {
  if (seesAll(principal) || job.userId === principal.user) return;
  throw new ForbiddenError(`job ${job.jobId} is not yours`);
}

/** @throws ForbiddenError unless the caller is an admin. */
export function mustBeAdmin(principal: Principal, what: string): void {
  if (principal.role !== 'admin') throw new ForbiddenError(`${what} is for admins`);
}

/**
 * Checks that the caller may send this task at all, as in a restart or a rerun.
 * @throws ForbiddenError unless `celeriac_manager_tasks` allows it.
 */
export function assertMaySend(config: Config, principal: Principal, taskName: string): void {
  if (taskName === SEND_TO_JOB) mustBeAdmin(principal, 'sending a value to a job');
  if (!matchesAny(config.celeriacManagerTasks, taskName))
    throw new ForbiddenError(`the task ${taskName} is not allowed by celeriac_manager_tasks`);
}

/**
 * Name prefix of Celery's built-in tasks, such as `celery.map`. They can run any task named in their arguments. So `*` in
 * `celeriac_manager_user_tasks` does not allow them; only a pattern with this prefix does.
 */
const BUILT_IN_PREFIX = 'celery.';

/**
 * Checks that the caller may create a job of this task, and so choose its arguments and read its result.
 * @throws ForbiddenError unless the caller may send it, and is an admin or `celeriac_manager_user_tasks` allows it.
 */
export function assertMayCreate(config: Config, principal: Principal, taskName: string): void {
  assertMaySend(config, principal, taskName);
  const patterns = config.celeriacManagerUserTasks.filter(
    (pattern) => pattern.startsWith(BUILT_IN_PREFIX) || !taskName.startsWith(BUILT_IN_PREFIX),
  );
  if (principal.role !== 'admin' && !matchesAny(patterns, taskName))
    throw new ForbiddenError(
      `the task ${taskName} is for admins, because celeriac_manager_user_tasks does not list it`,
    );
}

function matchesAny(patterns: readonly string[], name: string): boolean {
  return patterns.some((pattern) => globToRegExp(pattern).test(name));
}
