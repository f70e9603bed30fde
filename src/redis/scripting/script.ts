/**
 * Typed wrappers for Lua scripts. A script's wrapper is the only code that depends on the layout of its KEYS, ARGV and
 * reply.
 */
import { basename } from 'node:path';
import { RedisReplyError } from '../../errors.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { withIncludes } from './lua-includes.ts';
import type { RedisArgument, RedisPort, Script } from '../base/port.ts';
import type { Reader } from './reply.ts';

type ScriptRunner = Pick<RedisPort, 'run' | 'runBuffers'>;

export interface ScriptCall {
  readonly keys: readonly string[];
  readonly args?: readonly RedisArgument[];
}

export interface ScriptDefinition<Input extends readonly unknown[], Output> {
  /** Path of the `.lua` file, relative to `src`. Its base name identifies the script in error messages. */
  readonly file: string;
  readonly call: (...input: Input) => ScriptCall;
  readonly reply: Reader<Output>;
  /** If true, strings in the reply are returned as Buffers, for data that may not be valid UTF-8. */
  readonly binary?: boolean;
  readonly maxDelayMs?: number;
}

/** The source of a script, and the reader of its reply. */
export abstract class LuaScript<Output> implements Script {
  readonly name: string;
  readonly maxDelayMs: number | undefined;
  readonly #definition: Omit<ScriptDefinition<never, Output>, 'call'>;
  #lua: string | undefined;

  constructor(definition: Omit<ScriptDefinition<never, Output>, 'call'>) {
    this.name = basename(definition.file, '.lua');
    this.maxDelayMs = definition.maxDelayMs;
    this.#definition = definition;
  }

  get lua(): string {
    return (this.#lua ??= withIncludes(this.#definition.file)
      .map(({ text }) => text)
      .join(''));
  }

  protected evaluate(redis: ScriptRunner, keys: readonly string[], args: readonly RedisArgument[]): Promise<unknown> {
    return this.#definition.binary === true ? redis.runBuffers(this, keys, args) : redis.run(this, keys, args);
  }

  protected readonly read = (reply: unknown): Output => this.readAs(this.#definition.reply, reply);

  protected readAs<T>(read: Reader<T>, reply: unknown): T {
    try {
      return read(reply);
    } catch (cause) {
      const problem = errorMessage(cause);
      throw new RedisReplyError('UNEXPECTED', `script ${this.name}: unexpected reply: ${problem}`, { cause });
    }
  }
}

export class TypedScript<Input extends readonly unknown[], Output> extends LuaScript<Output> {
  readonly #call: ScriptDefinition<Input, Output>['call'];

  constructor(definition: ScriptDefinition<Input, Output>) {
    super(definition);
    this.#call = definition.call;
  }

  /** Runs the script. The command is sent synchronously, so calls reach Redis in the order in which they were made. */
  run(redis: ScriptRunner, ...input: Input): Promise<Output> {
    const { keys, args = [] } = this.#call(...input);
    return this.evaluate(redis, keys, args).then(this.read);
  }
}

export function defineScript<Input extends readonly unknown[], Output>(
  definition: ScriptDefinition<Input, Output>,
): TypedScript<Input, Output> {
  return new TypedScript(definition);
}
