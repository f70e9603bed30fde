/** Types of the HTTP API's responses, inferred from the manager's schemas. No code of the manager is imported. */
import type { output } from 'zod';
import type * as schemas from '../manager/api/documents.ts';

/** The type of the response with this schema, such as `Api<'QueueList'>`. */
export type Api<Name extends keyof typeof schemas> = output<(typeof schemas)[Name]>;

export type Me = Api<'CallerDocument'>;
export type ActionResult = Api<'ActionResult'> & Partial<Api<'RerunResult'>>;
export type Task = Api<'PastTaskDocument'>['task'];
export type Step = Task['steps'][number];
export type Coverage = Api<'Coverage'>;
export type ErrorGroup = Api<'ErrorGroupList'>['groups'][number];
export type TaskFigures = Api<'TaskStatistics'>['rows'][number];
export type QueueTrend = Api<'QueueStatistics'>['queues'][number];
export type WaitingTask = Api<'WaitingTaskList'>['tasks'][number];
export type DepartedWorker = Api<'DepartedWorkerList'>['workers'][number];
export type Counts = Api<'CountsDocument'>;
export type Whereabouts = Api<'WhereaboutsDocument'>;
export type Queue = Api<'QueueList'>['queues'][number];
export type Limit = Api<'Limit'>;
export type Worker = Api<'Worker'>;
export type Job = Api<'JobDocument'>;
export type DeadLetter = Api<'Letter'>;
export type Setting = Api<'SettingReference'>['settings'][number];
export type Schedule = Api<'ScheduleList'>['schedules'][number];
export type Condition = Api<'WarningList'>['warnings'][number];
