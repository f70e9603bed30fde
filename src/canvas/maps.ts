/**
 * Signatures that call one task for many items, either in one message (`xmap`, `xstarmap`) or in chunks (`chunks`).
 * They are always immutable.
 * Counterpart: celery/canvas.py _basemap, xmap, xstarmap and chunks, 5.7.0. As in Celery, a copy (which is what a
 * chain, group or chord contains) is a plain signature of celery.map, celery.starmap or celery.chunks, which a worker
 * expands.
 */
import { InvalidSignatureError } from '../errors.ts';
import { nameOf } from '../protocol/signature.ts';
import type { ResultBase } from '../results/result-base.ts';
import type { WireOptions } from '../tasks/options/send-options.ts';
import type { CanvasApp } from './canvas-app.ts';
import { Group } from './group.ts';
import { Signature, type AnySignature } from './signature.ts';
import { snapshot } from '../protocol/snapshot.ts';
import type { Args, Kwargs } from '../tasks/arguments/binding.ts';

const TASKS = { xmap: 'celery.map', xstarmap: 'celery.starmap' } as const;

/** The signature of `xmap` and `xstarmap`: a single task that calls another task for each item. */
export class ItemMap<out Result = unknown> extends Signature<Args, Result> {
  constructor(
    kind: keyof typeof TASKS,
    task: AnySignature,
    items: readonly unknown[],
    options: WireOptions = {},
    app?: CanvasApp,
  ) {
    const kwargs = { task, it: items };
    super({ task: TASKS[kind], args: [], kwargs, options, immutable: true }, app ?? task.app);
  }

  /** Ignores additional arguments, and routes the message by the name of the mapped task. @internal */
  override dispatch(_args: Args, _kwargs: Kwargs, given: WireOptions): Promise<ResultBase> {
    const { task } = this.kwargs['task'] as AnySignature;
    return super.dispatch([], {}, { route_name: task, ...given });
  }
}

/** The signature of `chunks`. It is sent as a group of `xstarmap` tasks with up to `size` items each. */
export class Chunks<out Result = unknown> extends Signature<Args, Result> {
  constructor(task: AnySignature, items: readonly unknown[], size: number, options: WireOptions = {}, app?: CanvasApp) {
    if (!Number.isSafeInteger(size) || size < 1) {
      throw new InvalidSignatureError(`chunks of "${task.task}" need a size of at least 1, found ${nameOf(size)}`);
    }
    const kwargs = { task, it: items, n: size };
    super({ task: 'celery.chunks', args: [], kwargs, options, immutable: true }, app ?? task.app);
  }

  /** Returns the group that is sent for these chunks, with one task per chunk. */
  group(): Group {
    const { task, it, n } = this.kwargs as { task: AnySignature; it: readonly unknown[]; n: number };
    const parts: Signature[] = [];
    for (let start = 0; start < it.length; start += n) {
      parts.push(new ItemMap('xstarmap', task, it.slice(start, start + n), {}, this.app));
    }
    return new Group(parts, {}, this.app);
  }

  /** @internal */
  override dispatch(args: Args, kwargs: Kwargs, given: WireOptions): Promise<ResultBase> {
    const { task } = this.kwargs['task'] as AnySignature;
    return snapshot(this.group()).dispatch(args, kwargs, snapshot({ ...this.options, route_name: task, ...given }));
  }

  /** @internal */
  override runEagerly(args: Args, kwargs: Kwargs, given: WireOptions): Promise<ResultBase> {
    return this.group().runEagerly(args, kwargs, { ...this.options, ...given });
  }
}
