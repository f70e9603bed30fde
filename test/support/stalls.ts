/** A busy machine can stall a worker in any test, so a test that expects no other warning leaves these two out. */
const STALL = /The event loop was blocked for|This process was suspended for/u;

export function withoutStalls(lines: readonly string[]): string[] {
  return lines.filter((line) => !STALL.test(line));
}
