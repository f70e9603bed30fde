/**
 * Separates a message from its position, which the scripts that take it write into the envelope as its first member.
 * Mirrors lua/positions.lua.
 */

const STAMP = /^\{"celeriac_position": (\d{16}), /u;
const STAMP_LENGTH = withPosition('{', 1e15).length;
/** The position's digits begin after this many characters. */
const NAME_LENGTH = '{"celeriac_position": '.length;
const OPENING_BRACE = Buffer.from('{');

/** Returns the position of a message, or null, and the message as its sender wrote it. */
export function splitPosition(stored: Buffer | string): { position: number | null; message: Buffer | string } {
  // Most messages have no position. Checking one character saves them the conversion to a string.
  const isText = typeof stored === 'string';
  const mayMatch = isText || stored[NAME_LENGTH - 2] === 0x3a;
  const [, digits] = (mayMatch && STAMP.exec(isText ? stored : stored.toString('latin1', 0, STAMP_LENGTH))) || [];
  if (digits === undefined) return { position: null, message: stored };
  const message = isText
    ? `{${stored.slice(STAMP_LENGTH)}`
    : Buffer.concat([OPENING_BRACE, stored.subarray(STAMP_LENGTH)]);
  return { position: Number(digits), message };
}

/** Scripts and workers round an ETA differently, by less than this. */
export const DUE_TOLERANCE_MICROS = 1000;

/** Returns true if a message that is parked until this Unix time is due again by the time of its position. */
export function isDueBy(etaSeconds: number, position: number | null): boolean {
  return position !== null && etaSeconds * 1e6 <= position + DUE_TOLERANCE_MICROS;
}

export function withPosition(raw: string, position: number | null): string {
  return position === null ? raw : `{"celeriac_position": ${position}, ${raw.slice(1)}`;
}
