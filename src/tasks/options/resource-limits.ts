/** The `resourceLimits` option, which limits the resources of a run. The prefork and threads pools enforce it. */
import { isObjectNotArray } from '../../util/values/objects.ts';

export interface ResourceLimits {
  /**
   * Maximum memory, as a number of MiB or a string such as `'512MB'` or `'2GiB'`. The prefork pool limits the resident
   * memory of the process, which is about 70 MiB when idle. The threads pool limits the thread's heap.
   */
  readonly memory?: number | string;
}

const UNITS: Readonly<Record<string, number>> = { k: 1 / 1024, m: 1, g: 1024 };
/** Maximum accepted limit (1 TiB). A larger number was probably given in bytes by mistake. */
const MAX_MEBIBYTES = 1024 * 1024;

/** Parses a memory limit to MiB. Returns null if it is invalid. */
export function parseMemory(memory: unknown): number | null {
  const [, digits, unit = 'm'] =
    typeof memory === 'string' ? (/^(\d+(?:\.\d+)?) *(?:([kmg])(?:i?b)?)?$/iu.exec(memory.trim()) ?? []) : [];
  const mebibytes = typeof memory === 'number' ? memory : Number(digits) * (UNITS[unit.toLowerCase()] ?? NaN);
  return mebibytes >= 1 && mebibytes <= MAX_MEBIBYTES ? mebibytes : null;
}

/** Returns true if the value is a valid `resourceLimits` option. */
export function isResourceLimits(value: unknown): value is ResourceLimits {
  if (!isObjectNotArray(value)) return false;
  return Object.entries(value).every(
    ([name, limit]) => name === 'memory' && (limit === undefined || parseMemory(limit) !== null),
  );
}
