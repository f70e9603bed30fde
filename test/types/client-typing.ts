/**
 * Type tests for callers of `app.task`, checked by tsc and never run. Each `@ts-expect-error` fails the check when the
 * line below it starts to compile.
 */
/* oxlint-disable no-unused-vars, typescript/no-unnecessary-type-parameters -- names stand here for their types alone */
import { z } from 'zod';
import { taskCatalog, taskClient, type Celeriac, type JobManager, type Task } from '../../src/index.ts';
import { type EventHandler, type EventHandlers } from '../../src/types.ts';

/** Compiles only for two types that are the same. */
type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
const proof = <_Holds extends true>(): void => undefined;

declare const app: Celeriac;

export async function byPosition(): Promise<void> {
  const add = app.task('tasks.add', (x: number, y: number, z = 0) => x + y + z);
  proof<Same<typeof add, Task<[x: number, y: number, z?: number | undefined], number>>>();
  const sum = await (await add.delay(2, 2)).get({ timeout: 10 });
  proof<Same<typeof sum, number>>();
  await add.applyAsync({ args: [1], kwargs: { y: 2 }, countdown: 1 });
  // @ts-expect-error -- of the wrong type
  await add.applyAsync({ args: ['1', 2] });
  // @ts-expect-error -- not a Celery option
  await add.applyAsync({ args: [1, 2], countDown: 1 });
  add.signature({ args: [1, 2], queue: 'sums' });
  add.signature({ args: [2] }); // x comes from the task before
  // @ts-expect-error -- of the wrong type
  add.signature({ args: ['1', 2] });
}

/** A schema may describe an interface as well as a type alias. */
interface Attribute {
  id: string;
}

export async function byName(): Promise<void> {
  const args = z.object({
    version_id: z.string(),
    attributes: z.array(z.custom<Attribute>()),
    limit: z.number().default(10),
  });
  const profile = app.task('app.profile', { bind: true, args }, async (task, { version_id }) => version_id + task.name);
  await profile.applyAsync({ kwargs: { version_id: 'v', attributes: [{ id: 'a' }] }, queue: 'profiles' });
  await profile.applyAsync({ args: [{ version_id: 'v', attributes: [] }] });
  // @ts-expect-error -- of the wrong type
  await profile.applyAsync({ kwargs: { version_id: 5, attributes: [] } });
  // @ts-expect-error -- not a key of the schema
  await profile.applyAsync({ kwargs: { version: 'v' } });
  profile.signature({ kwargs: { version_id: 'v' } });
  // @ts-expect-error -- of the wrong type
  profile.signature({ kwargs: { attributes: 'none' } });

  interface Whole {
    version_id: string;
  }
  const whole = app.task('app.whole', { args: z.custom<Whole>() }, ({ version_id }) => version_id);
  await whole.applyAsync({ kwargs: { version_id: 'v' } });
  // @ts-expect-error -- of the wrong type
  await whole.applyAsync({ kwargs: { version_id: 5 } });
}

export function events(known: Readonly<Record<string, EventHandler>>): void {
  const handlers: EventHandlers = {
    'task-failed': ({ uuid, exception }) => `${uuid.toUpperCase()} ${exception.trim()}`,
    'task-succeeded': ({ runtime }) => runtime.toFixed(2),
    'task-revoked': ({ uuid }) => uuid.length,
    'worker-online': ({ hostname, sw_ver: version }) => `${hostname.trim()} ${String(version)}`,
    // @ts-expect-error -- worker events have no uuid
    'worker-offline': ({ uuid }) => String(uuid.length),
    '*': ({ type }) => type.length,
  };
  app.events.receiver(handlers);
  app.events.receiver(known);
  app.events.receiver({ 'task-failed': ({ hostname }) => hostname.trim() });
}

export async function byTypeAlone(): Promise<void> {
  const catalog = taskCatalog({
    resize: app.task('resize', { bind: true }, (_task, _path: string | undefined, width = 800) => width),
    sum: app.task('sum', (...terms: number[]) => terms.length),
    invite: app.task('invite', { args: z.object({ to: z.string(), days: z.number().default(7) }) }, ({ to }) => to),
  });
  const task = taskClient<typeof catalog>(app);
  const width = await (await task('resize').delay('a.png', undefined)).get();
  proof<Same<typeof width, number>>();
  const to = await (await task('invite').applyAsync({ kwargs: { to: 'ada' } })).get();
  proof<Same<typeof to, string>>();
  task('resize').s('a.png').pipe(task('sum').s(1));
  // @ts-expect-error -- an unknown name
  task('resise');
  // @ts-expect-error -- an argument of the wrong type
  await task('resize').delay('a.png', 'wide');
  await task('resize').delay(undefined);
  // @ts-expect-error -- a task with a schema takes kwargs
  await task('invite').delay({ to: 'ada' });
  // @ts-expect-error -- a required key is missing
  await task('invite').applyAsync({ kwargs: { days: 1 } });
}

export async function asJob(manager: JobManager): Promise<void> {
  const report = app.task('reports.build', { bind: true, job: true }, (_task, _title: string, rows: number) => rows);
  const mail = app.task('mails.send', { args: z.object({ to: z.string() }) }, ({ to }) => to);
  await manager.createJob(report, { args: ['May', 3], userId: 'ann' });
  await manager.createJob(mail, { kwargs: { to: 'ann' } });
  await manager.createJob('by.name', { args: [1, 'any'], kwargs: { any: 1 } });
  // @ts-expect-error the title is a string
  await manager.createJob(report, { args: [3, 3] });
  // @ts-expect-error the address is a string
  await manager.createJob(mail, { kwargs: { to: 3 } });
  const { progress } = await manager.getJob('id');
  proof<Same<NonNullable<typeof progress>['current'], number | undefined>>();
  proof<Same<NonNullable<typeof progress>['own'], unknown>>();
}
