/**
 * Declarative definition of a route. The router, the validation, the permission check, the audit entry and the OpenAPI
 * document are all derived from it.
 */
import type { Request } from 'express';
import { z } from 'zod';
import type { Celeriac } from '../../../app/app.ts';
import type { Job } from '../../job.ts';
import type { ApiContext } from '../context.ts';
import type { Source } from '../to-document.ts';
import type { Reply, Stream } from './reply.ts';
import { ActionResult } from '../documents.ts';

/**
 * The callers that may use a route. Admins are always included, and viewers can never use a method other than GET.
 * - `public`: anyone, without authentication
 * - `users`: all authenticated callers
 * - `owner`: viewers, and the owner of the job that `{id}` names
 */
export type Access = 'public' | 'users' | 'owner' | 'viewers' | 'admins';

export interface Call<Input = unknown> extends ApiContext {
  readonly app: Celeriac;
  readonly request: Request;
  /** The `{id}` path parameter, or an empty string if the path has none. */
  readonly id: string;
  readonly input: Input;
  /** Throws unless the setting `celeriac_manager_tasks` allows the caller to send this task. */
  readonly maySend: (taskName: string) => void;
}

/** The call of a route with `owner` access, which includes the job that the permission check has read. */
export interface JobCall<Input = unknown> extends Call<Input> {
  readonly job: Job;
}

export interface Operation<
  Input extends z.ZodObject = z.ZodObject,
  Output extends z.ZodType = z.ZodType,
  Callers extends Access = Access,
> {
  readonly id: string;
  readonly method: 'get' | 'post' | 'delete';
  /** Path relative to /api/v1, in OpenAPI syntax, such as `/history/tasks/{id}`. */
  readonly path: string;
  readonly summary: string;
  /** @defaultValue `viewers` for GET, otherwise `admins` */
  readonly access?: Callers;
  /**
   * Names the operation in the 403 error, as in "reading metrics is for admins and viewers".
   * @defaultValue "this view" or "this change"
   */
  readonly subject?: string;
  /** If false, a GET route also runs while Redis is unavailable. @defaultValue true */
  readonly needsRedis?: boolean;
  /**
   * Set on routes that change a job. Returns the action name for the audit log, such as `pause`. Other routes are
   * audited under their operation `id`, together with their input.
   */
  readonly jobAction?: (request: Request) => string;
  /** Schema of the body of a POST request, or of the query of another request. If omitted, the input is ignored. */
  readonly input?: Input;
  /** Replaces the standard validation of `input`. */
  readonly parse?: (request: Request) => z.output<Input>;
  /** Schema of the response. It selects and renames the fields of the body that `handle` returns. */
  readonly output: Output;
  /** Status of a successful response. @defaultValue 200 */
  readonly status?: number;
  readonly docs?: OperationDocs;
  /** Returns the response or just its body, or null to respond with 404 because the id was not found. */
  handle(
    call: Callers extends 'owner' ? JobCall<z.output<Input>> : Call<z.output<Input>>,
  ): Promise<Result<Source<Output>>>;
}

/** Additions to the OpenAPI document. They do not affect how a request is handled. */
interface OperationDocs {
  /** Description of the `{id}` path parameter. */
  readonly id?: string;
  readonly headers?: z.ZodObject;
  /** Media type of a successful response. @defaultValue application/json */
  readonly contentType?: string;
  /**
   * Response descriptions by HTTP status. They extend or replace the automatically generated ones. Null removes a
   * status.
   */
  readonly responses?: Readonly<Record<number, string | null>>;
}

type Result<Body> = Body | Reply<Body> | Stream | null;

/** Defines a route. As with `fetch`, its method is GET unless it names another. */
export function operation<Input extends z.ZodObject, Output extends z.ZodType, Callers extends Access = 'admins'>(
  declared: Omit<Operation<Input, Output, Callers>, 'method'> & Partial<Pick<Operation, 'method'>>,
): Operation {
  return { method: 'get', ...declared };
}

interface Action<Input extends z.ZodObject> extends Omit<Operation<Input>, 'method' | 'access' | 'output' | 'handle'> {
  /** Returns the outcome as a sentence, or null if the id was not found. */
  handle(call: Call<z.output<Input>>): Promise<string | null>;
}

/** Defines a change that only admins may make, and whose response is a sentence. Without `input`, it accepts no fields. */
export function action<Input extends z.ZodObject>(declared: Action<Input>): Operation {
  return {
    input: NoInput,
    ...declared,
    method: 'post',
    output: ActionResult,
    async handle(call) {
      const message = await declared.handle(call as Call<z.output<Input>>);
      return message === null ? null : { message };
    },
  };
}

export function accessOf({ access, method }: Operation): Access {
  return access ?? (method === 'get' ? 'viewers' : 'admins');
}

export const NoInput = z.strictObject({});

export { pluralize } from '../../../util/values/pluralize.ts';
