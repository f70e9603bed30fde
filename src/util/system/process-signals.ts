/** Helpers for the names and numbers of process signals. */
import { constants } from 'node:os';

/** The signals that stop a worker. */
export const STOP_SIGNALS: readonly NodeJS.Signals[] = ['SIGTERM', 'SIGINT', 'SIGQUIT', 'SIGHUP'];

/** Returns the number of a signal, or 0 if the name is unknown on this platform. */
export function signalNumber(name: string): number {
  return (constants.signals as Readonly<Record<string, number>>)[name] ?? 0;
}

/** Formats a process's exit status like billiard's `human_status`: `signal 9 (SIGKILL)` or `exitcode 1`. */
export function exitStatus({ exitCode, signal }: { exitCode: number | null; signal: string | null }): string {
  return signal === null ? `exitcode ${exitCode ?? 'unknown'}` : `signal ${signalNumber(signal)} (${signal})`;
}
