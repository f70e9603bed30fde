/** Records the side effects of one call, and decides which repetitions a crash excuses. */
import { randomUUID } from 'node:crypto';
import type { Kind } from './kinds.ts';

export type Role = 'victim' | 'survivor';

/** A `task.replace` by another task or a canvas that has not ended. */
export interface OpenReplacement {
  readonly by: 'task' | 'canvas';
  /** The number of commands that the victim had sent before it. */
  readonly commandsBefore: number;
}

export interface Death {
  /** The victim's commands that have reached Redis. */
  readonly commands: readonly string[];
  readonly replacement: OpenReplacement | undefined;
}

export class Effects {
  readonly #all: { readonly name: string; readonly role: Role; readonly outcome: string }[] = [];

  /** Returns a unique text. A command that contains it has stored the step's outcome. */
  add(name: string, role: Role): string {
    const outcome = randomUUID();
    this.#all.push({ name, role, outcome });
    return outcome;
  }

  get names(): string[] {
    return this.#all.map(({ name }) => name);
  }

  has(name: string): boolean {
    return this.#all.some((effect) => effect.name === name);
  }

  clear(): void {
    this.#all.length = 0;
  }

  /** Returns the effects that have happened too often. A step may repeat until its outcome has reached Redis. */
  repeated(kind: Kind, death: Death): string[] {
    const counted = this.#all.filter(
      ({ role, outcome }) => role === 'survivor' || death.commands.some((command) => command.includes(outcome)),
    );
    return kind.effects.filter((name) => {
      const runs = counted.filter((effect) => effect.name === name);
      const isSentTwice = kind.followUps?.includes(name) === true && runs.every(({ role }) => role === 'survivor');
      const mayRepeat = isSentTwice || name === kind.failingStep || mayStartOver(name, death);
      return runs.length > (mayRepeat ? 2 : 1);
    });
  }

  toString(): string {
    return this.#all.map(({ name, role }) => `${name} (${role})`).join(', ');
  }
}

/** A job may start over if its worker dies inside `task.replace`, but not once a single task's message is sent. */
function mayStartOver(effect: string, { commands, replacement }: Death): boolean {
  if (replacement === undefined) return false;
  const isSent = commands.slice(replacement.commandsBefore).some((command) => command.includes('delivery_tag'));
  // A canvas that was sent in part is sent again as a whole.
  return isSent ? replacement.by === 'canvas' : effect === 'pay';
}
