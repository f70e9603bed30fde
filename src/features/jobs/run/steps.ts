/**
 * Runs the steps of one run, and gives each list and cursor its place in the journal. That place is its order within its
 * scope: the handler, a step, or an item of another list. A later run skips finished steps and items, so one counter for
 * the whole run would hand a list the progress of another.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { EncodeError, IllegalStateError } from '../../../errors.ts';
import { dumps, loads } from '../../../protocol/serializers/json.ts';
import { describeReason, isPause, isRetry } from '../../../tasks/outcome/predicates.ts';
import { cutText } from '../../../util/values/cut-text.ts';
import { errorMessage } from '../../../util/values/error-message.ts';
import type { JobStep } from '../store/journal.ts';
import type { LoopPlace, LoopStore } from './item-loop.ts';
import type { Journal } from './journal.ts';
import { isInHook, isLate } from '../../../tasks/context/write-guard.ts';

const MAX_RESULT_MIB = 8;
const MAX_ERROR_CHARACTERS = 1000;

export interface StepPorts {
  readonly journal: Journal;
  /** Stores the first list outside a step, in the form that Python and earlier releases read. */
  readonly checkpoint: LoopStore;
  readonly pausePoint: () => Promise<void>;
  /** The run's context, for the write guard. */
  readonly run: object;
}

interface Scope {
  readonly owner: Steps;
  readonly path: string;
  readonly isInItem: boolean;
  /** The paths of the lists and cursors that have started in this scope. */
  readonly loops: Record<'list' | 'cursor', string[]>;
  /** The pause or abort that kept work in this scope from running. The scope is unfinished even if its code catches it. */
  interruption?: unknown;
}

const scopes = new AsyncLocalStorage<Scope>();

export class Steps {
  readonly #ports: StepPorts;
  readonly #root = this.#newScope('', false);
  /** The path of the scope in which this run has used each name. */
  readonly #names = new Map<string, string>();
  readonly #running = new Map<Promise<unknown>, 'step' | 'loop'>();
  #hasThrown = false;

  constructor(ports: StepPorts) {
    this.#ports = ports;
  }

  /** True if the caller is inside a step or an item, or if a list uses the checkpoint. */
  get tracksProgress(): boolean {
    return this.#scope !== this.#root || this.#root.loops.list.length > 0;
  }

  async step<Result>(name: string, work: () => Result | PromiseLike<Result>): Promise<Result> {
    if (typeof name !== 'string' || name === '') throw new TypeError('a step needs a name: task.step(name, () => ...)');
    if (typeof work !== 'function') throw new TypeError(`step "${name}" needs a function: task.step(name, () => ...)`);
    const firstPath = this.#names.get(name);
    if (firstPath !== undefined) return this.#track('step', this.#refuseDuplicate(name, firstPath));
    if (this.#hasEnded(this.#scope)) throw new IllegalStateError(`step "${name}" cannot start: its run has ended`);
    this.#names.set(name, this.#scope.path);
    return decodeResult(await this.#track('step', this.#resultOf(name, work))) as Result;
  }

  loop<Result>(kind: 'list' | 'cursor', run: (place: LoopPlace) => Promise<Result>): Promise<Result> {
    const { journal, checkpoint } = this.#ports;
    const scope = this.#scope;
    const siblings = scope.loops[kind];
    const isFirstList = scope === this.#root && kind === 'list' && siblings.length === 0;
    const path = `${scope.path}/${kind}${siblings.length}`;
    siblings.push(path);
    const place: LoopPlace = {
      checkpoint: isFirstList ? checkpoint : journal.loop(path),
      isNested: scope.isInItem,
      hasEnded: () => this.#hasEnded(scope),
      dropLoops: (paths) => journal.dropLoops(paths),
      inItem: async (key, work) => {
        const inner = this.#newScope(`${path}/${JSON.stringify(key)}`, true);
        await runInScope(inner, work);
        return loopsOf(inner);
      },
    };
    return this.#track('loop', run(place));
  }

  /**
   * Throws the pause of a step or cursor that the handler has caught, so that skipped work is not reported as a success.
   * A handler with only lists may catch its pause, as released programs do.
   */
  throwIfPaused(): void {
    const { interruption, loops } = this.#root;
    if (isPause(interruption) && (this.#names.size > 0 || loops.cursor.length > 0)) throw interruption;
  }

  /**
   * Waits for the started steps after the handler has thrown, so that they do not overlap the next run. A pause also
   * waits for lists outside steps. A failure does not, because it may be the handler's own timeout for an item that hangs.
   */
  async drain(thrown: unknown): Promise<void> {
    this.#hasThrown = true;
    // The iterator also visits the steps that start inside those that it waits for.
    for (const [running, kind] of this.#running)
      if (kind === 'step' || isPause(thrown)) await running.catch(() => undefined);
  }

  /** The next run may skip the step or item that used the name first. The second use must not get its result then. */
  async #refuseDuplicate(name: string, firstPath: string): Promise<never> {
    if (firstPath !== this.#scope.path) await this.#ports.journal.reserveName(name, firstPath);
    throw duplicateError(name);
  }

  async #resultOf(name: string, work: () => unknown): Promise<string> {
    const { journal, pausePoint } = this.#ports;
    const parent = this.#scope;
    await journal.load();
    if (!journal.allowsName(name, parent.path)) throw duplicateError(name);
    const stored = journal.results.get(name);
    if (stored !== undefined) return stored;
    await pausePoint().catch((error: unknown) => {
      parent.interruption ??= error;
      throw error;
    });
    const step: JobStep = {
      name,
      state: 'running',
      attempts: journal.attemptsOf(name) + 1,
      duration: null,
      error: null,
    };
    await journal.saveStep(step);
    const scope = this.#newScope(JSON.stringify(name), parent.isInItem);
    const startedAt = performance.now();
    const ended = (state: JobStep['state'], error: string | null = null): JobStep => {
      return { ...step, state, error, duration: Math.round(performance.now() - startedAt) / 1000 };
    };
    try {
      const result = encodeResult(name, await runInScope(scope, work));
      await journal.saveStep(ended('completed'), result, loopsOf(scope));
      return result;
    } catch (error) {
      parent.interruption ??= scope.interruption;
      const text = cutText(describeReason(isRetry(error) ? (error.exc ?? error) : error), MAX_ERROR_CHARACTERS);
      // The step's own error matters more than a failure to record it.
      await journal.saveStep(isPause(error) ? ended('paused') : ended('failed', text)).catch(() => undefined);
      throw error;
    }
  }

  async #track<Result>(kind: 'step' | 'loop', running: Promise<Result>): Promise<Result> {
    this.#running.set(running, kind);
    try {
      return await running;
    } catch (error) {
      if (isPause(error)) this.#scope.interruption ??= error;
      throw error;
    } finally {
      this.#running.delete(running);
    }
  }

  #hasEnded(scope: Scope): boolean {
    const { run } = this.#ports;
    return isLate(run) || (this.#hasThrown && scope === this.#root && !isInHook(run));
  }

  /** A task that is called eagerly inside a step inherits that step's async context, but not its scope. */
  get #scope(): Scope {
    const scope = scopes.getStore();
    return scope?.owner === this ? scope : this.#root;
  }

  #newScope(path: string, isInItem: boolean): Scope {
    return { owner: this, path, isInItem, loops: { list: [], cursor: [] } };
  }
}

async function runInScope(scope: Scope, work: () => unknown): Promise<unknown> {
  const result = await scopes.run(scope, work);
  if (scope.interruption !== undefined) throw scope.interruption as unknown;
  return result;
}

function duplicateError(name: string): IllegalStateError {
  return new IllegalStateError(`step "${name}" is used twice in one run. In a loop, add the item's id to the name`);
}

function loopsOf({ loops }: Scope): string[] {
  return [...loops.list, ...loops.cursor];
}

/** @throws EncodeError, which names the step. */
export function encodeResult(name: string, value: unknown): string {
  let text: string;
  try {
    text = value === undefined ? '' : dumps(value);
    // A stored result that cannot be read would fail every later run.
    decodeResult(text);
  } catch (cause) {
    throw new EncodeError(`the result of step "${name}" cannot be stored: ${errorMessage(cause)}`, { cause });
  }
  if (Buffer.byteLength(text) <= MAX_RESULT_MIB * 2 ** 20) return text;
  throw new EncodeError(
    `the result of step "${name}" is larger than ${MAX_RESULT_MIB} MiB. Store the data elsewhere, and return its path or id`,
  );
}

export function decodeResult(text: string): unknown {
  return text === '' ? undefined : loads(text);
}
