/** Reads Temporal values that are given as times. They are known by their tags, so no declaration needs Temporal's `lib`. */

/** A `Temporal.Duration` without months or years. A day counts as 24 hours. */
export interface TemporalDuration {
  /** Identifies the type. */
  readonly [Symbol.toStringTag]: 'Temporal.Duration';
}

/** A `Temporal.Instant` or a `Temporal.ZonedDateTime`. */
export interface TemporalInstant {
  /** Identifies the type. */
  readonly [Symbol.toStringTag]: 'Temporal.Instant' | 'Temporal.ZonedDateTime';
}

/** The kinds of time that an option takes. */
type Kinds = 'duration' | 'instant' | 'either';
type Plain<Value> = Value extends TemporalDuration ? number : Value extends TemporalInstant ? Date : Value;

const EXPECTED: Readonly<Record<Kinds, string>> = {
  duration: 'a Duration',
  instant: 'an Instant or a ZonedDateTime',
  either: 'a Duration, an Instant or a ZonedDateTime',
};

/**
 * Returns a Duration as seconds, an Instant or ZonedDateTime as a Date, and a value of another library or type unchanged.
 *
 * @param what - names the value in an error, such as `option eta`
 * @throws TypeError for a Temporal value of another kind, or without a fixed time or length
 */
export function plainTime<Value>(value: Value, kinds: Kinds, what: string): Plain<Value> {
  const tag: unknown = typeof value === 'object' && value !== null ? Reflect.get(value, Symbol.toStringTag) : undefined;
  if (typeof tag !== 'string' || !tag.startsWith('Temporal.')) return value as Plain<Value>;
  if (kinds !== 'duration' && (tag === 'Temporal.Instant' || tag === 'Temporal.ZonedDateTime'))
    return new Date((value as Temporal.Instant).epochMilliseconds) as Plain<Value>;
  if (kinds === 'instant' || tag !== 'Temporal.Duration') {
    const advice =
      kinds !== 'duration' && tag.includes('Plain') ? ', which has no time zone. Use toZonedDateTime()' : '';
    throw new TypeError(`${what} takes ${EXPECTED[kinds]}, but not a ${tag}${advice}`);
  }
  const duration = value as Temporal.Duration;
  if (duration.years !== 0 || duration.months !== 0)
    throw new TypeError(
      `${what} is ${duration.toString()}, but months and years have no fixed length. Give it in days`,
    );
  return duration.with({ weeks: 0, days: 7 * duration.weeks + duration.days }).total('seconds') as Plain<Value>;
}

interface Times {
  readonly countdown?: unknown;
  readonly eta?: unknown;
  readonly expires?: unknown;
}

/** Options whose times are seconds and Dates. */
export type WithPlainTimes<Options> = {
  [Name in keyof Options]: Name extends keyof Times ? Plain<Options[Name]> : Options[Name];
};

const TIMES = [
  ['countdown', 'duration'],
  ['eta', 'instant'],
  ['expires', 'either'],
] as const;

/** Applies `plainTime` to the options of a call. They are copied only if they have a Temporal value. */
export function withPlainTimes<Options extends object>(options: Options): WithPlainTimes<Options> {
  let plain = options;
  for (const [name, kinds] of TIMES) {
    const given = (options as Times)[name];
    const time = typeof given === 'object' ? plainTime(given, kinds, `option ${name}`) : given;
    if (!Object.is(time, given)) plain = { ...plain, [name]: time };
  }
  return plain as WithPlainTimes<Options>;
}
