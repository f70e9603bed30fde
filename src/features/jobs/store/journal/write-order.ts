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

export class WriteOrder<Reply> {
  /** In the order of their calls. */
  readonly #open: Write<Reply>[] = [];
  #sends = 0;
  /** The number of the latest send among the writes that have ended. */
  #lastEnded = 0;

  /** Calls `attempt` at once. It must be safe to repeat. */
  run(attempt: () => Promise<Reply>): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const write = { attempt, resolve, reject, hasOvertaken: false };
      this.#open.push(write);
      this.#send(write);
    });
  }

  #send(write: Write<Reply>): void {
    const number = (this.#sends += 1);
    write.hasOvertaken = false;
    orRejection(write.attempt).then(
      (reply) => {
        // Replies that arrive together may be passed on in any order. So a write that was sent before the repeat of an
        // earlier one has overtaken that, even if its reply comes later.
        write.hasOvertaken = write !== this.#open[0] || number < this.#lastEnded;
        if (!write.hasOvertaken) {
          this.#end(write, number);
          write.resolve(reply);
        }
        this.#repeatFirst();
      },
      (error: unknown) => {
        this.#end(write, number);
        write.reject(error);
        this.#repeatFirst();
      },
    );
  }

  #end(write: Write<Reply>, number: number): void {
    this.#open.splice(this.#open.indexOf(write), 1);
    this.#lastEnded = Math.max(this.#lastEnded, number);
  }

  /** Repeats the first writes, as far as they have overtaken. */
  #repeatFirst(): void {
    for (const next of this.#open) {
      if (!next.hasOvertaken) return;
      this.#send(next);
    }
  }
}
