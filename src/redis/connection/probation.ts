/**
 * Detects a command that is too large for the server. Servers and proxies close the connection if a command exceeds
 * their limit, and resending such a command forever would block all commands behind it.
 *
 * A large command is suspected if it is the oldest unanswered one when the connection is lost. Before it is resent for
 * the last time, the new connection is left idle for longer than the previous one lasted (the "probation"). If the idle
 * connection is lost too, the network is at fault and not the command.
 */

import { type Redis } from 'ioredis';
import { RedisReplyError } from '../../errors.ts';
import { commandBytes } from './command-bytes.ts';

/**
 * Only a command of at least this size can be blamed for a disconnect. Redis' limits, client-query-buffer-limit and
 * proto-max-bulk-len, are at least 1 MB.
 */
const LARGE_BYTES = 512 * 1024;
/**
 * Number of disconnects after which a large command is rejected. It does not exceed a client's default number of
 * attempts, so the caller gets the real reason before it gives up.
 */
const MAX_LOSSES = 4;
const MIN_PROBATION_MS = 500;
const MAX_PROBATION_MS = 5_000;

export class Probation {
  /**
   * The size of the large command that may be causing disconnects, how many it has seen in a row, and how long the last connection
   * lasted. Null if there is none.
   */
  #suspect: { readonly bytes: number; readonly losses: number; readonly livedMs: number } | null = null;
  #isRunning = false;

  /**
   * Records the loss of a connection that was ready for `livedMs`. If the first unanswered command has caused too many
   * disconnects, removes it from the queue, rejects it and returns true.
   */
  recordLoss(unanswered: Redis['commandQueue'], livedMs: number): boolean {
    const command = unanswered.peekFront()?.command;
    const bytes = commandBytes(command);
    if (command === undefined || bytes < LARGE_BYTES) {
      this.#suspect = null;
      return false;
    }
    // The size identifies a command also if its caller has sent it anew.
    const losses = (this.#suspect?.bytes === bytes ? this.#suspect.losses : 0) + 1;
    this.#suspect = { bytes, losses, livedMs };
    if (losses < MAX_LOSSES) return false;
    unanswered.shift();
    const size = (bytes / 1_000_000).toFixed(1);
    command.reject(
      new RedisReplyError(
        'CLOSED',
        `the server closed the connection each time it got this command of ${size} MB: it is probably larger than the server or a proxy allows (client-query-buffer-limit)`,
      ),
    );
    return true;
  }

  /**
   * Returns how many milliseconds a new connection must stay idle, to test whether it is lost even without the large
   * command. Returns 0 unless that command is about to be resent for the last time.
   */
  start(): number {
    if (this.#suspect?.losses !== MAX_LOSSES - 1) return 0;
    this.#isRunning = true;
    return Math.min(Math.max(2 * this.#suspect.livedMs, MIN_PROBATION_MS), MAX_PROBATION_MS);
  }

  onReady(): void {
    this.#isRunning = false;
  }

  /** If the socket closed during the idle test, the large command was not the cause, so stop blaming it. */
  onSocketClosed(): void {
    if (this.#isRunning) this.#suspect = null;
    this.#isRunning = false;
  }
}
