import type { Config } from '../config/config.ts';
import { zoneOf } from '../config/zone.ts';
import type { ScheduleContext } from './schedules/schedule.ts';

/** Returns the settings that apply to all schedules: the time zone and the crontab starting deadline. */
export function scheduleContext(config: Config): ScheduleContext {
  return { zone: zoneOf(config), deadlineSeconds: config.beatCronStartingDeadline };
}
