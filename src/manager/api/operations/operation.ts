/**
 * Declarative definition of an operator route. The router, the permission check, the audit entry and the OpenAPI
 * document are all derived from it. GET routes are for admins and viewers, and POST routes are for admins only.
 */
import { z } from 'zod';
import type { Celeriac } from '../../../client/app.ts';

export interface Finding {
  readonly cost: 'loses' | 'delays' | 'surprises';
  readonly text: string;
}

export interface Call<Input> {
  readonly app: Celeriac;
  /** The `{id}` path parameter, or an empty string if the path has none. */
  readonly id: string;
  /** The validated query of a GET request, or the validated body of a POST request. */
  readonly input: Input;
  /** Throws unless the setting `celeriac_manager_tasks` allows the caller to send this task. */
  readonly maySend: (taskName: string) => void;
  /** Runs the checks of `celeriac doctor`. It is injected because the manager must not import the CLI. */
  readonly examine: () => Promise<readonly Finding[]>;
}

export interface Operation<Input extends z.ZodObject = z.ZodObject, Output extends z.ZodType = z.ZodType> {
  readonly id: string;
  readonly method: 'get' | 'post';
  /** Path relative to /api/v1, in OpenAPI syntax, such as `/history/tasks/{id}`. */
  readonly path: string;
  readonly summary: string;
  readonly input: Input;
  readonly output: Output;
  /** Returns the response body, or null to respond with 404 because the id was not found. */
  handle(call: Call<z.output<Input>>): Promise<Immutable<z.output<Output>> | null>;
}

type Immutable<T> = T extends object ? { readonly [Key in keyof T]: Immutable<T[Key]> } : T;

export function operation<Input extends z.ZodObject, Output extends z.ZodType>(
  declared: Operation<Input, Output>,
): Operation {
  return declared;
}

export const NoInput = z.strictObject({});
export const ActionResult = z.object({ message: z.string().describe('Human-readable description of the outcome') });
export const nullableString = z.string().nullable();

export const isoTime = (atMs: number): string => new Date(atMs).toISOString();
export const pluralize = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;
