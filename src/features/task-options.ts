/** The task options of the core and of all features. */
import { optionTable } from '../tasks/options/table.ts';
import { ADMISSION_OPTIONS } from './admission/options.ts';
import { JOB_OPTIONS } from './jobs/options.ts';

export const TASK_OPTIONS = optionTable([{ options: JOB_OPTIONS }, { options: ADMISSION_OPTIONS }]);
