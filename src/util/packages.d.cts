/** Each function loads its package on the first call and returns the package's exports. */
export function acorn(): typeof import('acorn', { with: { 'resolution-mode': 'import' } });
export function dotenv(): typeof import('dotenv');
export function encoding(): typeof import('@exodus/bytes/encoding-lite.js', { with: { 'resolution-mode': 'import' } });
export function msgpackr(): typeof import('msgpackr', { with: { 'resolution-mode': 'import' } });
export function strftime(): typeof import('strftime');
export function suncalc(): typeof import('suncalc', { with: { 'resolution-mode': 'import' } });
/** Adds the `Transport` class, which winston exports but omits from its type declarations. */
export function winston(): typeof import('winston') & {
  Transport: new (options: { log(info: never, next: () => void): void }) => import('winston').transport;
};
export function yaml(): typeof import('yaml', { with: { 'resolution-mode': 'import' } });
export function zod(): typeof import('zod', { with: { 'resolution-mode': 'import' } });
