/** The `resourceLimits` option, which limits the resources of a run. The prefork and threads pools enforce it. */

export interface ResourceLimits {
  /**
   * Maximum memory, as a number of MiB or a string such as `'512MB'` or `'2GiB'`. The prefork pool limits the resident
   * memory of the process, which is about 70 MiB when idle. The threads pool limits the thread's heap and Buffers.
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

/** Returns a hint to append to an error message if a memory limit without a unit is too large to be in MiB. */
export function bytesHint(memory: unknown): string {
  const amount = typeof memory === 'number' || typeof memory === 'string' ? Number(memory) : NaN;
  if (!Number.isFinite(amount) || amount <= MAX_MEBIBYTES) return '';
  return `; this looks like bytes, so write '${Math.round(amount / 2 ** 20)}MB'`;
}

/** A limit this many times the machine's memory is taken for a mistake, rather than for a limit meant for other machines. */
const IMPLAUSIBLE_FACTOR = 4;

export function isImplausibleLimit(limitBytes: number, machineBytes: number): boolean {
  return limitBytes > machineBytes * IMPLAUSIBLE_FACTOR;
}

/** Returns a warning if the memory limit can never be reached, which usually means that it was given in KiB or bytes. */
export function memoryLimitWarning(
  taskName: string,
  limits: ResourceLimits | undefined,
  machineBytes: number,
): string | undefined {
  const mebibytes = parseMemory(limits?.memory);
  if (mebibytes === null || !isImplausibleLimit(mebibytes * 2 ** 20, machineBytes)) return undefined;
  const machine = Math.round(machineBytes / 2 ** 20);
  return `task "${taskName}": resourceLimits.memory is ${mebibytes} MiB, but this machine has ${machine} MiB. A number counts in MiB; to name a unit, write a string such as '512MB'`;
}
