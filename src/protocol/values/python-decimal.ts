/**
 * Normalizes decimal strings: accepts the same input as Python's `Decimal(x)`, and returns the same string as
 * `str(Decimal(x))`. Counterpart: the decimal module of CPython 3.11. This module does no arithmetic.
 */

const NUMBER = /^([-+]?)(?:(\d+)(?:\.(\d*))?|\.(\d+))(?:[eE]([-+]?\d+))?$/;
const SPECIAL = /^([-+]?)(?:(inf(?:inity)?)|(s?nan)(\d*))$/i;
/** Python's exponent limits on 64-bit systems (MAX_EMAX and MIN_ETINY). `Decimal()` raises an error outside them. */
const MAX_ADJUSTED = 999_999_999_999_999_999n;
const MIN_EXPONENT = -1_999_999_999_999_999_997n;

/** Formats a decimal according to to-scientific-string in the General Decimal Arithmetic specification. */
function print(sign: string, digits: string, exponent: bigint): string {
  const pointAt = exponent + BigInt(digits.length);
  const isPlain = exponent <= 0n && pointAt > -6n;
  const pointIndex = isPlain ? Number(pointAt) : 1;
  const whole = pointIndex <= 0 ? '0' : digits.slice(0, pointIndex);
  const fraction = pointIndex <= 0 ? '0'.repeat(-pointIndex) + digits : digits.slice(pointIndex);
  const power = pointAt - BigInt(pointIndex);
  const suffix = isPlain || power === 0n ? '' : `E${power < 0n ? '' : '+'}${power}`;
  return `${sign}${whole}${fraction === '' ? '' : `.${fraction}`}${suffix}`;
}

/** Returns Python's `str(Decimal(text))`, or null if Python would raise InvalidOperation. */
export function normalizeDecimal(text: string): string | null {
  const bare = text.trim().replaceAll('_', '');
  const number = NUMBER.exec(bare);
  if (number !== null) {
    const [, sign, whole = '', fraction = number[4] ?? '', , exponentText = '0'] = number;
    if (exponentText.length > 20) return null;
    const exponent = BigInt(exponentText) - BigInt(fraction.length);
    const digits = (whole + fraction).replace(/^0+(?=\d)/, '');
    const adjusted = exponent + BigInt(digits.length) - 1n;
    if (adjusted > MAX_ADJUSTED || exponent < MIN_EXPONENT) return null;
    return print(sign === '-' ? '-' : '', digits, exponent);
  }
  const special = SPECIAL.exec(bare);
  if (special === null) return null;
  const sign = special[1] === '-' ? '-' : '';
  if (special[2] !== undefined) return `${sign}Infinity`;
  const name = special[3]?.toLowerCase() === 'snan' ? 'sNaN' : 'NaN';
  return sign + name + (special[4] ?? '').replace(/^0+/, '');
}

/** Returns the exact decimal expansion of a floating-point number, as Python's `Decimal(0.1)` does. */
export function decimalOfNumber(value: number): string {
  if (Number.isInteger(value)) return BigInt(value).toString();
  if (!Number.isFinite(value)) return Number.isNaN(value) ? 'NaN' : value < 0 ? '-Infinity' : 'Infinity';
  let scaled = value;
  let halvings = 0;
  while (!Number.isInteger(scaled)) {
    scaled *= 2; // doubling is exact, and the loop runs at most 1074 times
    halvings += 1;
  }
  // Now value = scaled / 2^halvings. Multiplying both parts by 5^halvings gives (scaled * 5^halvings) / 10^halvings,
  // which is an exact decimal with these digits.
  const digits = BigInt(scaled) * 5n ** BigInt(halvings);
  return normalizeDecimal(`${digits}E-${halvings}`) ?? String(value);
}
