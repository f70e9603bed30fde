/**
 * Generates small random programs that a producer in either language can send. twin_app.py defines the names they use.
 */
import type { Random } from '../../support/random.ts';

export interface Spec {
  readonly kind: 'task' | 'chain' | 'group' | 'chord' | 'pipe' | 'map' | 'starmap' | 'chunks';
  readonly task?: string;
  readonly args?: readonly unknown[];
  readonly kwargs?: Readonly<Record<string, unknown>>;
  readonly immutable?: boolean;
  /** The signature that the task sends, or replaces itself with. */
  readonly sig?: Spec;
  readonly parts?: readonly Spec[];
  readonly body?: Spec;
  readonly items?: readonly unknown[];
  readonly size?: number;
  readonly link?: readonly Spec[];
  readonly link_error?: readonly Spec[];
  readonly set?: Readonly<Record<string, unknown>>;
  readonly stamps?: Readonly<Record<string, unknown>>;
}

export interface Program {
  readonly spec: Spec;
  /** The options of the call. */
  readonly options?: Readonly<Record<string, unknown>>;
  /** The producer's action right after sending. */
  readonly then?: 'save';
}

const GOOD = ['echo', 'echo', 'echo', 'one', 'none', 'late', 'request', 'request', 'ignored', 'state', 'requeue'];
const RETRYING = ['retry', 'retry_args', 'retry_out', 'exhausted', 'auto'];
const BAD = ['fail', 'fail', 'fail_late', 'fail_ignored', 'fail_kept', 'expected', 'reject', 'reject_late', 'nowhere'];
const SILENT = ['ignore', 'state_ignore'];
const SENDING = ['spawn', 'spawn', 'spawn_fail', 'replace', 'replace', 'replace', 'add'];

const SETS: readonly Readonly<Record<string, unknown>>[] = [
  { priority: 3 },
  { countdown: 0.05 },
  { expires: 60 },
  { expires: -1 },
  { ignore_result: true },
  { headers: { h: 1 } },
  { time_limit: 50, soft_time_limit: 40 },
  { shadow: 'other' },
  { queue: 'celery' },
];

export function makeProgram(random: Random, levels = 2): Program {
  let next = 0;
  const often = (chance: number): boolean => random.next() < chance;
  const many = (least: number, most: number): number => least + random.below(most - least + 1);
  const list = (count: number, depth: number): Spec[] => Array.from({ length: count }, () => any(depth));

  const task = (depth: number): Spec => {
    const kind = random.next();
    const from = kind < 0.68 ? GOOD : kind < 0.76 ? RETRYING : kind < 0.86 ? BAD : kind < 0.88 ? SILENT : SENDING;
    const name = random.pick(from);
    return {
      kind: 'task',
      task: `t.${name}`,
      args: often(0.8) ? [next++] : [],
      ...(often(0.1) ? { kwargs: { k: next++ } } : {}),
      ...(often(0.15) ? { immutable: true } : {}),
      ...(from === SENDING ? { sig: any(depth - 1) } : {}),
    };
  };
  const errback = (): Spec => {
    const name = random.pick(['t.err', 't.err_id', 't.echo', 't.fail', 'u.err']);
    // An errback with required arguments must not be immutable, or calling it would fail.
    const isFree = !['t.err', 't.err_id'].includes(name) && often(0.1);
    return { kind: 'task', task: name, args: [], ...(isFree ? { immutable: true } : {}) };
  };
  // Avoid callbacks with invalid arguments, which would make the number of callbacks sent unpredictable.
  const callback = (): Spec => {
    const made = task(0);
    return made.task === 't.one' ? { ...made, task: 't.echo' } : made;
  };
  const shape = (depth: number): Spec => {
    if (depth <= 0) return task(depth);
    switch (random.below(12)) {
      case 0:
      case 1:
      case 2:
        return { kind: 'chain', parts: list(many(1, 4), depth - 1) };
      case 3:
      case 4:
        return { kind: 'group', parts: list(many(often(0.1) ? 0 : 1, 3), depth - 1) };
      case 5:
      case 6:
        return { kind: 'chord', parts: list(many(1, 3), depth - 1), body: any(depth - 1) };
      case 7:
      case 8:
      case 9:
        return { kind: 'pipe', parts: list(many(2, 3), depth - 1) };
      case 10:
        return random.pick<Spec>([
          { kind: 'map', task: 't.one', items: [next++, next++] },
          { kind: 'starmap', task: 't.echo', items: [[next++], [next++, 2]] },
          { kind: 'map', task: 't.fail', items: [next++] },
        ]);
      default:
        return task(depth);
    }
  };
  const any = (depth: number): Spec => ({
    ...shape(depth),
    ...(often(0.07) ? { link: Array.from({ length: many(1, 2) }, callback) } : {}),
    ...(often(0.1) ? { link_error: Array.from({ length: many(1, 2) }, errback) } : {}),
    ...(often(0.06) ? { set: random.pick(SETS) } : {}),
    ...(often(0.04) ? { stamps: { customer: 'c1' } } : {}),
  });

  // Use this task only on its own, because Celery cannot serialize an AsyncResult for a following task.
  const single: Spec = { kind: 'task', task: 't.spawn_result', args: [next++], sig: any(levels - 1) };
  const chunks: Spec = { kind: 'chunks', task: 't.echo', items: [[next++], [next++], [next++]], size: 2 };
  const spec = often(0.05) ? random.pick([single, chunks]) : any(levels);
  return {
    spec,
    ...(often(0.1) ? { options: random.pick<object>([...SETS, { link: callback() }, { link_error: errback() }]) } : {}),
    ...(often(0.05) ? { then: 'save' } : {}),
  } as Program;
}

/** Yields every program that is one simplification smaller, for shrinking. */
export function* smaller(program: Program): Generator<Program> {
  if (program.options !== undefined) yield { spec: program.spec, ...(program.then ? { then: program.then } : {}) };
  if (program.then !== undefined)
    yield { spec: program.spec, ...(program.options ? { options: program.options } : {}) };
  for (const spec of smallerSpecs(program.spec)) yield { ...program, spec };
}

function* smallerSpecs(spec: Spec): Generator<Spec> {
  const inner = [...(spec.parts ?? []), ...(spec.body ? [spec.body] : []), ...(spec.sig ? [spec.sig] : [])];
  yield* inner;
  for (const name of ['link', 'link_error', 'set', 'stamps', 'kwargs', 'immutable'] as const) {
    if (spec[name] === undefined) continue;
    const { [name]: _gone, ...rest } = spec;
    yield rest;
  }
  const simple = ['t.echo', 't.fail', 't.replace', 't.spawn', 't.nowhere', 't.one'];
  if (spec.kind === 'task' && !simple.includes(spec.task ?? '') && spec.sig === undefined)
    yield { ...spec, task: 't.echo' };
  for (const name of ['parts', 'link', 'link_error'] as const) {
    const parts = spec[name] ?? [];
    for (let at = 0; at < parts.length; at += 1) {
      if (parts.length > 1) yield { ...spec, [name]: parts.toSpliced(at, 1) };
      for (const part of smallerSpecs(parts[at] as Spec)) yield { ...spec, [name]: parts.with(at, part) };
    }
  }
  for (const name of ['body', 'sig'] as const) {
    const part = spec[name];
    if (part !== undefined) for (const each of smallerSpecs(part)) yield { ...spec, [name]: each };
  }
}
