/**
 * Schedules that run at a solar event, such as sunrise, at a given location. Counterpart: solar of celery/schedules.py,
 * 5.6.3.
 */
import type { SunTimes } from 'suncalc';
import { ConfigError } from '../../errors.ts';
import { suncalc } from '../../util/packages.cjs';
import type { Due, Schedule } from './schedule.ts';
import { DAY } from '../../protocol/values/wall-clock.ts';

/** Maps Celery's event names to those of the suncalc package. */
const EVENTS = {
  dawn_astronomical: 'nightEnd',
  dawn_nautical: 'nauticalDawn',
  dawn_civil: 'dawn',
  sunrise: 'sunrise',
  solar_noon: 'solarNoon',
  sunset: 'sunset',
  dusk_civil: 'dusk',
  dusk_nautical: 'nauticalDusk',
  dusk_astronomical: 'night',
} as const satisfies Record<string, keyof SunTimes>;

/** The position of the sun at which a `solar()` schedule is due. */
export type SolarEvent = keyof typeof EVENTS;

/**
 * Creates a schedule that runs at a solar event. For example, `solar('sunset', -37.81753, 144.96715)` runs at every
 * sunset in Melbourne. Latitude and longitude are in degrees; north and east are positive.
 */
export function solar(event: SolarEvent, latitude: number, longitude: number): Schedule {
  return new Solar(event, latitude, longitude);
}

/**
 * Maximum latitude at which every solar event is certain to occur each year. At 0.2 degrees from the pole, the sun
 * rises and sinks by only 0.4 degrees in a day, which is also how far it can drift north or south in a day. Any closer,
 * the drift could carry it past an event's elevation without a daily rise or set.
 */
const MAX_LATITUDE = 89.8;
const DAYS_PER_YEAR = 366;

class Solar implements Schedule {
  readonly #event: SolarEvent;
  readonly #latitude: number;
  readonly #longitude: number;

  constructor(event: SolarEvent, latitude: number, longitude: number) {
    if (!Object.hasOwn(EVENTS, event))
      throw new ConfigError(`"${event}" is not one of the sun's events: ${Object.keys(EVENTS).join(', ')}`);
    this.#event = event;
    this.#latitude = degrees('latitude', latitude, MAX_LATITUDE);
    this.#longitude = degrees('longitude', longitude, 180);
  }

  isDue(lastRunAt: number, now: number): Due {
    const next = this.#next(lastRunAt);
    return next <= now
      ? { isDue: true, nextSeconds: (this.#next(now) - now) / 1000 }
      : { isDue: false, nextSeconds: (next - now) / 1000 };
  }

  /**
   * Returns the first occurrence of the event after `instant`. During polar day or night, this is the next day on which
   * the event occurs. Differs from Celery, whose beat crashes with a TypeError in that case.
   */
  #next(instant: number): number {
    // Start one day early, because the local solar day may begin or end on a different UTC date.
    for (let day = -1; day <= DAYS_PER_YEAR; day++) {
      const times = suncalc().getTimes(new Date(instant + day * DAY), this.#latitude, this.#longitude);
      const time = times[EVENTS[this.#event]]?.getTime() ?? 0;
      if (time > instant) return time;
    }
    throw new ConfigError(`${this.toString()} does not come within a year`);
  }

  toJSON(): Readonly<Record<string, unknown>> {
    return { __type__: 'solar', event: this.#event, lat: this.#latitude, lon: this.#longitude };
  }

  toString(): string {
    return `<solar: ${this.#event} at latitude ${this.#latitude}, longitude: ${this.#longitude}>`;
  }
}

function degrees(name: string, value: number, max: number): number {
  if (Number.isFinite(value) && Math.abs(value) <= max) return value;
  throw new ConfigError(`a ${name} is from -${max} to ${max}, not ${String(value)}`);
}
