/**
 * Keeps the large bodies of the messages that this worker has suspended, so that they do not cross the network at each wake.
 * Redis still stores the whole entry. A kept body is known by the digest of the rest of that entry, which has the task's id
 * and the time of its suspension. If anything has changed the entry since, it is taken whole.
 */
import { hash } from 'node:crypto';
import { heapLimitBytes } from '../../util/system/heap.ts';

/** Smaller bodies cost less than a wake's other commands. */
const MIN_KEPT_BYTES = 16_384;
/** Each poll for due messages sends the digests. */
const MAX_KEPT = 100;
const MAX_AGE_MS = 600_000;
const SHARE_OF_HEAP = 1 / 32;
const BODY_START = /^\[\{(?:"celeriac_position": \d+, )?"body": ?"/u;

/** Returns the text before, in and after the quotes of an entry's body. Mirrors `find_body` in places/lua/message-body.lua. */
function splitAtBody(entry: string): [string, string, string] | undefined {
  const start = BODY_START.exec(entry)?.[0].length;
  const end = start === undefined ? -1 : entry.indexOf('"', start);
  if (end === -1 || entry[end - 1] === '\\') return undefined;
  return [entry.slice(0, start), entry.slice(start, end), entry.slice(end)];
}

export class ParkedBodies {
  /** By digest, the oldest first. */
  readonly #kept = new Map<string, { readonly body: string; readonly keptAt: number }>();
  readonly #maxBytes = heapLimitBytes() * SHARE_OF_HEAP;
  #bytes = 0;

  /** Returns the entry without its body, or undefined if that is small or not the first member. */
  keep(entry: string): string | undefined {
    const [before, body = '', after] = splitAtBody(entry) ?? [];
    if (body.length < MIN_KEPT_BYTES) return undefined;
    const rest = `${before}${after}`;
    const digest = hash('sha1', rest);
    this.#forget(digest);
    this.#kept.set(digest, { body, keptAt: performance.now() });
    this.#bytes += body.length;
    this.#prune();
    return rest;
  }

  /** Returns the digests that a script may put in place of their bodies, and a function that reverses this for an entry. */
  offer(): { readonly digests: string; readonly restore: (entry: string) => string } {
    this.#prune();
    // A body may be pruned before the script has replied.
    const offered = new Map(this.#kept);
    const restore = (entry: string): string => {
      const [before, digest = '', after] = (offered.size > 0 && splitAtBody(entry)) || [];
      const kept = offered.get(digest);
      this.#forget(digest);
      return kept === undefined ? entry : `${before}${kept.body}${after}`;
    };
    return { digests: [...offered.keys()].join(), restore };
  }

  #prune(): void {
    for (const [digest, { keptAt }] of this.#kept) {
      const fits = this.#kept.size <= MAX_KEPT && this.#bytes <= this.#maxBytes;
      if (fits && performance.now() - keptAt < MAX_AGE_MS) return;
      this.#forget(digest);
    }
  }

  #forget(digest: string): void {
    this.#bytes -= this.#kept.get(digest)?.body.length ?? 0;
    this.#kept.delete(digest);
  }
}
