/**
 * Describes canvases as data, so that Python and TypeScript can build the same one. Generates random descriptions, and
 * builds canvases from them.
 */
import * as fc from 'fast-check';
import {
  chain,
  chord,
  chunks,
  group,
  xstarmap,
  type AnySignature,
  type Celeriac,
  type ResultBase,
  type StampingVisitor,
} from '../../src/index.ts';

export interface CanvasSpec {
  readonly kind: 'task' | 'chain' | 'group' | 'chord' | 'pipe' | 'starmap' | 'chunks';
  readonly task?: string;
  readonly args?: readonly unknown[];
  readonly kwargs?: Readonly<Record<string, unknown>>;
  readonly immutable?: boolean;
  /** Options, under their names in Celery. */
  readonly options?: Readonly<Record<string, unknown>>;
  readonly parts?: readonly CanvasSpec[];
  readonly body?: CanvasSpec;
  readonly left?: CanvasSpec;
  readonly right?: CanvasSpec;
  readonly items?: readonly (readonly unknown[])[];
  readonly size?: number;
  readonly link?: readonly CanvasSpec[];
  readonly link_error?: readonly CanvasSpec[];
  /** Round-trips the signature through JSON before it is used further. */
  readonly json?: boolean;
  readonly stamps?: Readonly<Record<string, unknown>>;
  readonly visitor?: 'replace' | 'append';
  /** Options to set on the whole canvas, under their names in Celery. */
  readonly set?: Readonly<Record<string, unknown>>;
}

export interface CanvasCase {
  readonly spec: CanvasSpec;
  readonly freeze: boolean;
  /** Options for `applyAsync`, under their names in Celery. */
  readonly options: Readonly<Record<string, unknown>>;
  /** Callbacks and errbacks of the call. */
  readonly link?: CanvasSpec;
  readonly link_error?: CanvasSpec;
}

const visitor: StampingVisitor = {
  onSignature: (signature) => ({ who: signature.task }),
  onGroupStart: () => ({ grp: 'g' }),
  onChainStart: () => ({ chn: 'c' }),
  onChordBody: () => ({ bdy: 'b', stamped_headers: ['bdy'] }),
  onCallback: () => ({ cbk: 'k' }),
  onErrback: () => ({ ebk: 'e' }),
};

/** Sends a signature with the options, callbacks and errbacks of its test case. */
export function send(app: Celeriac, signature: AnySignature, each: CanvasCase): Promise<ResultBase> {
  const { options, link, link_error: linkError } = each;
  return signature.applyAsync({
    ...options,
    ...(link === undefined ? {} : { link: build(app, link) }),
    ...(linkError === undefined ? {} : { linkError: [build(app, linkError)] }),
  });
}

export function build(app: Celeriac, spec: CanvasSpec): AnySignature {
  const each = (specs: readonly CanvasSpec[] = []): AnySignature[] => specs.map((part) => build(app, part));
  let signature: AnySignature;
  switch (spec.kind) {
    case 'task': {
      const { task = '', args = [], kwargs = {}, immutable = false, options = {} } = spec;
      signature = app.signature(task, { args, kwargs, immutable }).set(options);
      break;
    }
    case 'chain':
      signature = chain(...each(spec.parts));
      break;
    case 'group':
      signature = group(each(spec.parts));
      break;
    case 'chord':
      signature = chord(each(spec.parts), build(app, spec.body as CanvasSpec));
      break;
    case 'pipe':
      signature = build(app, spec.left as CanvasSpec).pipe(
        build(app, spec.right as CanvasSpec) as never,
      ) as AnySignature;
      break;
    case 'starmap':
      signature = xstarmap(app.signature('t.a'), spec.items ?? []);
      break;
    case 'chunks':
      signature = chunks(app.signature('t.a'), spec.items ?? [], spec.size ?? 1);
      break;
  }
  for (const link of each(spec.link)) signature.link(link);
  for (const errback of each(spec.link_error)) signature.linkError(errback);
  if (spec.set !== undefined) signature.set(spec.set);
  if (spec.json === true) signature = app.signature(JSON.parse(JSON.stringify(signature)) as Record<string, unknown>);
  if (spec.stamps !== undefined) signature.stamp(spec.stamps);
  if (spec.visitor !== undefined) signature.stamp(visitor, { append: spec.visitor === 'append' });
  return signature;
}

/** Generates random test cases. Each task gets a unique argument, which identifies its message. */
export function canvasCases(count: number, seed: number): Promise<CanvasCase[]> {
  let next = 0;
  const task = (): fc.Arbitrary<CanvasSpec> =>
    fc
      .record({
        task: fc.constantFrom('t.a', 't.a', 't.b', 'u.unknown'),
        more: fc.boolean(),
        immutable: fc.oneof({ weight: 4, arbitrary: fc.constant(false) }, { weight: 1, arbitrary: fc.constant(true) }),
        options: fc.oneof(
          { weight: 4, arbitrary: fc.constant({}) },
          { weight: 1, arbitrary: fc.constant({ priority: 3 }) },
          { weight: 1, arbitrary: fc.constant({ queue: 'q2', headers: { h: 1 } }) },
          { weight: 1, arbitrary: fc.constant({ ignore_result: true, time_limit: 9 }) },
        ),
      })
      .map(({ task: name, more, immutable, options }) => ({
        kind: 'task' as const,
        task: name,
        args: [next++],
        kwargs: more ? { k: 'v' } : {},
        immutable,
        options,
      }));
  const { spec } = fc.letrec<{ spec: CanvasSpec; any: CanvasSpec }>((tie) => {
    const parts = (minLength: number): fc.Arbitrary<CanvasSpec[]> => fc.array(tie('any'), { minLength, maxLength: 3 });
    const links = fc.oneof(
      { weight: 5, arbitrary: fc.constant({}) },
      { weight: 1, arbitrary: task().map((link) => ({ link: [link] })) },
      { weight: 1, arbitrary: task().map((errback) => ({ link_error: [errback] })) },
      { weight: 1, arbitrary: fc.constant({ json: true }) },
      { weight: 1, arbitrary: fc.constant({ stamps: { customer: 'c1', tier: ['x', 'y'] } }) },
      { weight: 1, arbitrary: fc.constantFrom({ visitor: 'replace' as const }, { visitor: 'append' as const }) },
      { weight: 1, arbitrary: fc.constantFrom({ set: { countdown: 40 } }, { set: { priority: 2 } }) },
    );
    const groups = fc.array(fc.array(task(), { minLength: 1, maxLength: 2 }), { minLength: 2, maxLength: 5 });
    const whole = fc.oneof(
      {
        weight: 2,
        arbitrary: fc.tuple(task(), groups).map(([first, list]): CanvasSpec => ({
          kind: 'chain',
          parts: [first, ...list.map((parts) => ({ kind: 'group' as const, parts }))],
        })),
      },
      { weight: 4, arbitrary: task() },
      { weight: 2, arbitrary: parts(1).map((list): CanvasSpec => ({ kind: 'chain', parts: list })) },
      { weight: 2, arbitrary: parts(1).map((list): CanvasSpec => ({ kind: 'group', parts: list })) },
      {
        weight: 2,
        arbitrary: fc
          .tuple(parts(1), tie('any'))
          .map(([list, body]): CanvasSpec => ({ kind: 'chord', parts: list, body })),
      },
      {
        weight: 3,
        arbitrary: fc.tuple(tie('any'), tie('any')).map(([left, right]): CanvasSpec => ({ kind: 'pipe', left, right })),
      },
    );
    // Only generated inside other canvases: at the top level, Celery drops their options.
    const maps = fc.oneof(
      fc.integer({ min: 1, max: 4 }).map((n): CanvasSpec => ({ kind: 'chunks', items: itemsOf(n), size: 2 })),
      fc.integer({ min: 1, max: 3 }).map((n): CanvasSpec => ({ kind: 'starmap', items: itemsOf(n) })),
    );
    const nothing = fc.constantFrom<CanvasSpec>({ kind: 'group', parts: [] }, { kind: 'chain', parts: [] });
    return {
      any: fc
        .tuple(fc.oneof({ depthSize: 'small', withCrossShrink: true }, task(), whole, maps, nothing), links)
        .map(([own, extra]) => ({ ...own, ...extra })),
      spec: fc.tuple(whole, links).map(([own, extra]) => ({ ...own, ...extra })),
    };
  });
  const itemsOf = (n: number): number[][] => Array.from({ length: n }, () => [next++, 0]);
  const options = fc.oneof(
    { weight: 4, arbitrary: fc.constant({}) },
    { weight: 1, arbitrary: fc.constant({ priority: 7 }) },
    { weight: 1, arbitrary: fc.constant({ queue: 'q3', countdown: 50 }) },
    { weight: 1, arbitrary: fc.constant({ args: [99] }) },
    { weight: 1, arbitrary: fc.constant({ kwargs: { more: 1 } }) },
    { weight: 1, arbitrary: fc.constant({ task_id: '11111111-1111-4111-8111-111111111111' }) },
  );
  const callbacks = fc.oneof(
    { weight: 4, arbitrary: fc.constant({}) },
    { weight: 1, arbitrary: task().map((link) => ({ link })) },
    { weight: 1, arbitrary: task().map((errback) => ({ link_error: errback })) },
  );
  const cases = fc.tuple(fc.record({ spec, freeze: fc.boolean(), options }), callbacks);
  return fc.sample(
    cases.map(([each, own]) => ({ ...each, ...own })),
    { numRuns: count, seed },
  );
}
