/**
 * Records what a worker exchanges with Redis, and names the crash points in it. Every command is a crash point unless it is
 * listed here as one of an idle worker, so a new command needs no change to the sweep.
 */
import { createHash } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { READ_NEW_REVOKES } from '../../../src/broker/control/scripts.ts';
import { TAKE, TAKE_DUE } from '../../../src/broker/fetching/scripts.ts';
import { BIND_MEMBER, JOIN, RENEW } from '../../../src/broker/leases/scripts.ts';
import { withIncludes } from '../../../src/redis/scripting/lua-includes.ts';
import type { Observer } from './relay.ts';

/** These are crash points only if they return a message. */
const FETCHES = new Set([TAKE.name, TAKE_DUE.name, 'BLMOVE']);
const IDLE = new Set([
  ...FETCHES,
  ...[BIND_MEMBER, JOIN, RENEW, READ_NEW_REVOKES].map(({ name }) => name),
  ...['CLIENT', 'INFO', 'PING', 'SCRIPT', 'SELECT'],
]);

const SCRIPT_NAMES = new Map(
  readdirSync(join(import.meta.dirname, '../../../src'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.lua'))
    .map((file) => {
      const lua = withIncludes(file).map(({ text }) => text);
      return [createHash('sha1').update(lua.join('')).digest('hex'), basename(file, '.lua')];
    }),
);

export class Trace implements Observer {
  /** The points that were reached. A name counts only equal commands, so that it does not depend on the order of others. */
  readonly points: string[] = [];
  /** The commands that have reached Redis. */
  readonly commands: string[] = [];
  readonly #counts = new Map<string, number>();
  #isRecording = false;
  #fatalPoint: string | undefined;

  /** Starts recording. Without a fatal point, the worker survives. */
  start(fatalPoint: string | undefined): void {
    this.#isRecording = true;
    this.#fatalPoint = fatalPoint;
  }

  onCommand(command: readonly string[]): boolean {
    if (!this.#isRecording) return false;
    this.commands.push(command.join(' '));
    const name = nameOf(command);
    return !IDLE.has(name) && this.#reach(name);
  }

  onReply(command: readonly string[], reply: Buffer): boolean {
    const isFetch = FETCHES.has(nameOf(command));
    return this.#isRecording && isFetch && reply.includes('delivery_tag') && this.#reach('fetch');
  }

  #reach(name: string): boolean {
    const count = (this.#counts.get(name) ?? 0) + 1;
    this.#counts.set(name, count);
    this.points.push(`${name} #${count}`);
    return this.points.at(-1) === this.#fatalPoint;
  }
}

/** Returns the name of a command, or of the script that it calls. */
function nameOf([name = '', digest = '']: readonly string[]): string {
  return SCRIPT_NAMES.get(digest) ?? name.toUpperCase();
}
