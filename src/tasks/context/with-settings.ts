/** Resolves the task options whose default is a setting. Counterpart: `from_config` of Task in celery/app/task.py, 5.7.0. */
import type { Config } from '../../config/config.ts';

export interface OptionsWithSettings {
  readonly acksLate: boolean;
  readonly timeLimit: number | null;
  readonly softTimeLimit: number | null;
  readonly rateLimit: unknown;
  readonly ignoreResult: boolean;
  readonly storeErrorsEvenIfIgnored: boolean;
  readonly trackStarted: boolean;
}

/** The part of a task's options that `withSettings` reads. */
export type OwnOptions = Partial<OptionsWithSettings> & { readonly job?: boolean };

export function withSettings(options: OwnOptions, config: Config): OptionsWithSettings {
  return {
    acksLate: options.acksLate ?? (options.job === true || config.taskAcksLate),
    timeLimit: options.timeLimit ?? config.taskTimeLimit,
    softTimeLimit: options.softTimeLimit ?? config.taskSoftTimeLimit,
    rateLimit: options.rateLimit === undefined ? config.taskDefaultRateLimit : options.rateLimit,
    ignoreResult: options.ignoreResult ?? config.taskIgnoreResult,
    storeErrorsEvenIfIgnored: options.storeErrorsEvenIfIgnored ?? config.taskStoreErrorsEvenIfIgnored,
    trackStarted: options.trackStarted ?? config.taskTrackStarted,
  };
}
