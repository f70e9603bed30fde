/* The types of tasks.mjs for producer.ts. Tasks that are written in TypeScript need no such file. */
import type { Celeriac, Task } from 'celeriac';

export const app: Celeriac;
export const add: Task<[x: number, y: number], number>;
export const shout: Task<[text: unknown], string>;
