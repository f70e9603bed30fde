/**
 * The time that the statistics cover. It is stored apart from the gaps of the event stream, which are trimmed with the
 * events.
 */
import type { RedisPort } from '../../../redis/base/port.ts';
import type { Gap } from '../chunk.ts';
import type { HistoryKeys } from '../keys.ts';
import type { Replacement } from '../scripts.ts';

export interface Span {
  readonly sinceMs: number;
  /** Everything up to this time has been stored. */
  readonly untilMs: number;
  readonly gaps: readonly Gap[];
}

/** The longest period, and the one before it. */
const KEPT_MS = 61 * 86_400_000;
const MAX_GAPS = 100;

export async function readSpan(redis: RedisPort, keys: HistoryKeys): Promise<Span | null> {
  const text = (await redis.command('GET', keys.span)) as string | null;
  try {
    const span = JSON.parse(text ?? '') as Span;
    return Array.isArray(span.gaps) ? span : null;
  } catch {
    return null;
  }
}

/** Returns the span with more gaps. If there are too many, the shortest are dropped. */
export function withGaps(span: Span, more: readonly Gap[]): Span {
  const gaps = [...span.gaps, ...more]
    .filter(({ toMs }) => toMs > span.untilMs - KEPT_MS)
    .sort((a, b) => b.toMs - b.fromMs - (a.toMs - a.fromMs))
    .slice(0, MAX_GAPS);
  return { ...span, gaps: gaps.sort((a, b) => a.fromMs - b.fromMs) };
}

export function encodeSpan(keys: HistoryKeys, span: Span): Replacement {
  return { key: keys.span, value: Buffer.from(JSON.stringify(span)), ttlMs: KEPT_MS };
}
