/**
 * Keeps overlapping writes in order without making one wait for the reply to another. A full Redis may refuse a write, and
 * accept a smaller or later one. When the first is retried, it would replace a newer checkpoint, or bring back a cleared one.
 * So a write that succeeds before an earlier one has ended is repeated after that, and resolves only then.
 */
import { orRejection } from '../../../../util/async/observed.ts';

interface Write<Reply> {
  readonly attempt: () => Promise<Reply>;
  readonly resolve: (reply: Reply) => void;
  readonly reject: (error: unknown) => void;
  hasOvertaken: boolean;
}

export class WriteOrder<Reply extends { readonly appliedAt?: number }> {
  /** In the order of their calls. */
  readonly #open: Write<Reply>[] = [];
  /** When the store applied the write that has ended last. Infinity if that has failed, so that the time is unknown. */
  #lastAppliedAt = 0;

  /** Calls `attempt` at once. It must be safe to repeat. */
  run(attempt: () => Promise<Reply>): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const write = { attempt, resolve, reject, hasOvertaken: false };
      this.#open.push(write);
      this.#send(write);
    });
  }

  #send(write: Write<Reply>): void {
    // Nothing is compared for such a write, so a clock that is set back cannot repeat it forever.
    const isSentFirst = write === this.#open[0];
    write.hasOvertaken = false;
    orRejection(write.attempt).then(
      (reply) => {
        // Replies that arrive together may be passed on in any order. So a write may have overtaken an earlier one even if
        // its reply comes later, and only the store's clock shows that.
        const { appliedAt = Infinity } = reply;
        write.hasOvertaken = write !== this.#open[0] || (!isSentFirst && appliedAt < this.#lastAppliedAt);
        if (!write.hasOvertaken) {
          this.#end(write, appliedAt);
          write.resolve(reply);
        }
        this.#repeatFirst();
      },
      (error: unknown) => {
        this.#end(write, Infinity);
        write.reject(error);
        this.#repeatFirst();
      },
    );
  }

  #end(write: Write<Reply>, appliedAt: number): void {
    this.#open.splice(this.#open.indexOf(write), 1);
    this.#lastAppliedAt = appliedAt;
  }

  /** Repeats the first writes, as far as they have overtaken. */
  #repeatFirst(): void {
    for (const next of this.#open) {
      if (!next.hasOvertaken) return;
      this.#send(next);
    }
  }
}
