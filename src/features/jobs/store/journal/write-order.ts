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

  /** Calls `attempt` at once. It must be safe to repeat. */
  run(attempt: () => Promise<Reply>): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const write = { attempt, resolve, reject, hasOvertaken: false };
      this.#open.push(write);
      this.#send(write);
    });
  }

  #send(write: Write<Reply>): void {
    write.hasOvertaken = false;
    orRejection(write.attempt).then(
      (reply) => {
        write.hasOvertaken = write !== this.#open[0];
        if (write.hasOvertaken) return;
        this.#end(write);
        write.resolve(reply);
      },
      (error: unknown) => {
        this.#end(write);
        write.reject(error);
      },
    );
  }

  #end(write: Write<Reply>): void {
    this.#open.splice(this.#open.indexOf(write), 1);
    for (const next of this.#open) {
      if (!next.hasOvertaken) return;
      this.#send(next);
    }
  }
}
